package backup

import (
	"theseus/archive"
	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/manifest"
)

// The types of the subpackages that this package's functions take and return.
type (
	ID       = manifest.ID
	Manifest = manifest.Manifest
	Member   = manifest.Member
	Versions = manifest.Versions
	Witness  = manifest.Witness
	V2Store  = manifest.V2Store
	Log      = changelog.Log
)

// maxClusterName is in characters, so that there is room behind it in the names of files.
const maxClusterName = 100

// errDamaged is of a segment whose bytes are not those that were written. Others remain
// good for what they hold.
var errDamaged = archive.ErrDamaged
