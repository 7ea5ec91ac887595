// Package provision sets up a new member on its host: its user, program, directories and definition.
//
// [Machine.Survey] changes nothing, and [Survey.Check] decides whether the host may be used.
// [Machine.Install] first claims the host with a marker that names the run and the member. Whatever is
// found beside that marker later is the run's own, so every operation can be repeated after a crash.
// Nothing here starts a member or deletes its data.
package provision

import (
	"net"
	"net/netip"
	"path"
	"strconv"

	"theseus/internal/ops/executor"
	"theseus/internal/ops/hostshell"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/pki"
)

// User runs the members on hosts. A local member runs as the operator.
const User = "theseus"

// Ports is how many consecutive ports a member uses: for clients, peers and metrics.
const Ports = 3

// Member describes a member that is to be set up. It is stored in plans.
type Member struct {
	Cluster string        `json:"cluster"`
	Name    string        `json:"name"`
	Kind    executor.Kind `json:"kind"` // process, systemd or docker
	Login   Login         `json:"login,omitzero"`
	Address string        `json:"address"` // at which clients and peers reach it
	Port    int           `json:"port"`    // for clients
	Home    string        `json:"home"`    // holds the data directory and the birth record

	Source Source `json:"source,omitzero"` // of the program; zero if Image is on the host
	Image  string `json:"image,omitempty"` // docker only

	Settings []pki.Flag `json:"settings"`
	Claim    string     `json:"claim"` // unique to one run and one member
}

// Login reaches a host. The zero value is this machine.
type Login = hostshell.Login

// Source is a binary on this machine or on another member's host.
type Source struct {
	Login Login  `json:"login,omitzero"`
	File  string `json:"file"`
}

// ServiceName returns the name of a cluster's units, containers and directories on hosts.
func ServiceName(cluster string) string { return "theseus-" + cluster }

// BinaryPath returns where a cluster's program is installed on hosts.
func BinaryPath(cluster string) string { return path.Join("/opt/theseus", cluster, "theseus") }

// OwnImage returns the name of the image that is built on a host from the installed program.
func OwnImage(cluster string) string { return "theseus-installed:" + cluster }

// ClientURL returns the member's endpoint.
func (m Member) ClientURL() string { return "https://" + m.hostPort(m.Address, 0) }

// PeerURL returns the URL at which its peers reach it.
func (m Member) PeerURL() string { return "https://" + m.hostPort(m.Address, 1) }

// DataDir returns its data directory.
func (m Member) DataDir() string { return path.Join(m.Home, "data") }

// CertDir returns the directory of its certificates.
func (m Member) CertDir() string {
	if m.local() {
		return path.Join(m.Home, "pki")
	}
	return pki.HostDir(m.Cluster, m.Name)
}

// Owner returns the owner of its files, or "" for the login's user.
func (m Member) Owner() string {
	if m.local() {
		return ""
	}
	return User
}

// Where names its host in a message.
func (m Member) Where() string {
	if m.local() {
		return "this machine"
	}
	return m.Address
}

// OwnSettings returns the settings that differ between members.
func (m Member) OwnSettings() []pki.Flag {
	listen := "0.0.0.0" // a name cannot be bound, and this includes IPv6
	if _, err := netip.ParseAddr(m.Address); err == nil {
		listen = m.Address
	}
	all := []pki.Flag{
		{Name: "name", Value: m.Name},
		{Name: "data-dir", Value: m.DataDir()},
		{Name: "listen-client-urls", Value: "https://" + m.hostPort(listen, 0)},
		{Name: "advertise-client-urls", Value: m.ClientURL()},
		{Name: "listen-peer-urls", Value: "https://" + m.hostPort(listen, 1)},
		{Name: "initial-advertise-peer-urls", Value: m.PeerURL()},
		{Name: "listen-metrics-urls", Value: "http://" + m.hostPort("127.0.0.1", 2)},
	}
	paths := pki.PathsIn(m.CertDir())
	return append(append(all, paths.ClientFlags()...), paths.PeerFlags()...)
}

// Args returns the settings as flags.
func (m Member) Args() []string {
	return lists.Map(m.Settings, func(s pki.Flag) string { return "--" + s.Name + "=" + s.Value })
}

// Spec returns its host entry for the inventory.
func (m Member) Spec() executor.Spec {
	spec := executor.Spec{Kind: string(m.Kind), SSH: m.Login.SSH, SSHKey: m.Login.SSHKey, Sudo: m.Login.Sudo}
	switch m.Kind {
	case executor.KindSystemd:
		spec.Unit = ServiceName(m.Cluster)
	case executor.KindDocker:
		spec.Container = ServiceName(m.Cluster)
	default:
		spec.Command = append([]string{m.Source.File, executor.ServeWord}, m.Args()...)
		spec.Dir, spec.PIDFile, spec.Log = m.Home, path.Join(m.Home, "pid"), path.Join(m.Home, "log")
	}
	return spec
}

func (m Member) local() bool { return m.Kind == executor.KindProcess }

func (m Member) hostPort(host string, offset int) string {
	return net.JoinHostPort(host, strconv.Itoa(m.Port+offset))
}

func (m Member) claimFile() string {
	if m.local() {
		return path.Join(m.Home, "claim")
	}
	return path.Join("/etc/theseus", m.Cluster+".claim")
}

func (m Member) envFile() string { return path.Join("/etc/theseus", m.Cluster+".env") }

func (m Member) unitFile() string {
	return path.Join("/etc/systemd/system", ServiceName(m.Cluster)+".service")
}
