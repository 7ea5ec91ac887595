// Package backupowner decides whether a cluster may add backups to a name in an archive, and
// which backups belong to one cluster although a restore or a recovery changed its ID.
package backupowner

import (
	"errors"
	"fmt"
	"slices"

	"theseus/internal/hexid"
	"theseus/internal/memberurl"
)

// ErrOtherCluster means that the name in the archive belongs to another cluster.
var ErrOtherCluster = errors.New("the archive holds another cluster under this name")

// Cluster is the identity of a cluster, live or in a backup.
type Cluster struct {
	ID        hexid.ID
	Continues hexid.ID // the ID that it had before a restore or recovery; 0: none
	PeerURLs  []string // of all members
}

// Admit decides whether live may write to a name whose current backups are of history, the oldest
// first. sameData reports whether live has the data of the newest, and is called only if needed.
// replace admits any cluster.
//
// continues is the owner's ID if live has both its data and one of its addresses. Data alone may be
// a copy that runs beside the original, and an address alone may be a new, empty cluster.
func Admit(
	history []Cluster, live Cluster, replace bool, sameData func() (bool, error),
) (continues hexid.ID, err error) {
	if len(history) == 0 {
		return 0, nil
	}
	owner := history[len(history)-1]
	if owner.ID == live.ID {
		return owner.Continues, nil
	}
	inPlace := memberurl.Overlap(live.PeerURLs, owner.PeerURLs)
	if inPlace {
		if same, err := sameData(); same && err == nil {
			return owner.ID, nil
		}
	}
	if inPlace || replace {
		return 0, nil
	}
	why := "which has neither its addresses nor its data"
	if slices.ContainsFunc(history, func(c Cluster) bool { return c.ID == live.ID }) {
		why = "which had the name before it"
	} else if same, err := sameData(); err != nil {
		why = fmt.Sprintf("whose data could not be compared (%v)", err)
	} else if same {
		return 0, nil
	}
	return 0, fmt.Errorf("%w: the newest backup is of cluster %s, and the endpoints are of cluster %s, %s: "+
		"choose another name with --cluster, or, if this cluster replaces that one, "+
		"run theseus backup take --replace-cluster once", ErrOtherCluster, owner.ID, live.ID, why)
}

// Lines maps every cluster ID in history to one ID that stands for the cluster across its restores.
func Lines(history []Cluster) map[hexid.ID]hexid.ID {
	line := map[hexid.ID]hexid.ID{}
	for _, c := range history {
		if _, known := line[c.ID]; known {
			continue
		}
		line[c.ID] = c.ID
		if before, known := line[c.Continues]; known && c.Continues != 0 {
			line[c.ID] = before
		}
	}
	return line
}
