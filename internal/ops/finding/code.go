package finding

import "slices"

// Code identifies a kind of finding. It is not a string type, so that a misspelled code does not
// compile. Its number is never stored or shown; [Code.String] is the stable name.
type Code int

// The codes of a review of files, in the order of the documentation.
const (
	DataRemoved Code = iota
	DataRestored
	DataUnmounted
	DataMoved
	DataDefault
	StateNew
	StateDefault
	RestartWipes
	ForceNew
	NameConstant
	NameUnlisted
	PeerURLChanged
	ClusterLiteral
	EvenMembers
	TokenDefault
	URLPort
	URLLoopback
	TLSMissing
	TLSIgnored
	TLSDropped
	FlagRemoved
	FlagUnknown
	FlagTooNew
	FlagDeprecated
	FlagType
	FlagRefused
	FlagTwice
	DefaultChanged
	EffectChanged
	ConfigShadows
	VersionJump
	VersionUnchecked
	PatchFloor
	ImageFloating
	KillBroad
	KillHard
	ContainerForced
	ContainerRemoved
	StopUnguarded
	Background
	BackupV2
	BackupCP
	BackupInside
	BackupNone
	HealthNone
	GateNone
	LoopNoGate
	EtcdctlV2
	EtcdctlMoved
	KeysDeleted
	MemberRemoved
	DefragAll
	QuotaLow
	QuotaHigh
	ProbeUnserved
	Parallel
	KubeVersionJump
	KubeCordoned
	KubeEtcdImage
	Template
	RemoteCode
	NotUnderstood

	reviewEnd
)

// The codes of the preflight check of a running cluster, in the order of the documentation.
const (
	NoAnswer Code = reviewEnd + iota
	NoQuorum
	NoLeader
	LeaderSplit
	Unhealthy
	Lags
	Alarm
	HashDiffers
	HashUnknown
	FactUnknown
	PeersReject
	PeersUnknown
	ClusterDiffers
	SameMember
	MembershipDiffers
	MembershipUnknown
	Zombie
	NotListed
	NotAMember
	Unstarted
	LearnerLeft
	NameDiffers
	Learners
	EvenVoters
	TwoVoters
	OneVoter
	QuotaNear
	QuotaDiffers
	DiskLow
	CertSoon
	Clock
	AuthNoLogin
	AuthLapsed
	AuthFailed
	ClientsRefused
	HostLost
	HostSilent
	HostWrong
	RestartUnsafe
	StageFailed
	StageDiffers
	Rebuilt
	TargetUnknown
	VersionUnknown
	VersionMixed
	ApplyDiffers
	ApplyUnknown
	VersionWaits
	Lowering
	HopMissing
	HopYoung
	V2Keys
	V2CutOff
	V2Unreadable
	V2Backup
	V2Traffic
	V2Open
	V2Bytes
	V2Full
	StoredURL
	LowerNever
	LeaderStays
	WayBackEnds
	HoldNone
	ArchiveNone
	ArchiveFails
	ArchiveSpace
	Kubernetes
	KubernetesRestart
	Load
	Slow
	Canary
	There

	preflightEnd
)

// String returns the name that users see, such as "DATA-REMOVED".
func (c Code) String() string { return catalog[c].Code }

// Hazard returns the code's name, usual severity, title and fix.
func (c Code) Hazard() Hazard { return catalog[c] }

// OneOf reports whether name, the Code field of a finding, is the name of one of the codes.
func OneOf(name string, codes ...Code) bool {
	return slices.ContainsFunc(codes, func(c Code) bool { return c.String() == name })
}
