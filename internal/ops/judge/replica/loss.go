package replica

import "fmt"

// Loss is what one copy has, and a rebuild from another gives up.
type Loss struct {
	Member string
	Why    string
	// Later says that the copy only continues the source, so that a rebuild from it would keep all.
	Later bool
}

// Losses returns what a rebuild from source gives up of the other copies. c is the result of [Choose], from which the
// operator may have departed.
func Losses(source Copy, others []Copy, c Choice) (all []Loss) {
	for _, other := range others {
		if other.Name == source.Name || other.hasNothingBeyond(source) {
			continue
		}
		newer, older := source, other
		later := compareLogs(other, source) > 0
		if later {
			newer, older = other, source
		}
		lose := func(later bool, format string, args ...any) {
			all = append(all, Loss{Member: other.Name, Later: later, Why: fmt.Sprintf(format, args...)})
		}
		switch doubt := other.Doubt + c.Outvoted[other.Name]; {
		case doubt != "":
			if later && other.ClusterID == source.ClusterID && other.Revision > source.Revision && !c.Complete {
				lose(true, "%s has writes up to revision %d that %s lacks, but its data is suspect: %s", other.Name, other.Revision, source.Name, doubt)
			}
		case estrangement(newer, older) != "":
			lose(false, "%s; the data of %s, up to revision %d, is given up", estrangement(newer, older), other.Name, other.Revision)
		case contradiction(source, other) != "":
			lose(false, "%s; the values of %s are given up", contradiction(source, other), other.Name)
		case later && other.mayHaveWritesAfter(source):
			lose(true, "%s has a newer log, with changes up to revision %d, and %s ends at revision %d", other.Name, other.Revision, source.Name, source.Revision)
		}
	}
	return all
}

// hasNothingBeyond reports whether c has no write of its own, or has the keys and users of source.
func (c Copy) hasNothingBeyond(source Copy) bool {
	if c.Unused && c.replaces(source) { // it was built from a backup, or from the cluster of source
		return true
	}
	if source.Unused && source.replaces(c) && c.LastTerm+TermGap <= source.LastTerm {
		return true // the run that built source has weighed its writes, and it has had no leader since
	}
	same := c.Values.Digest != 0 && c.Values.Digest == source.Values.Digest && c.AuthRevision <= source.AuthRevision
	return !c.HasV2 && (same || (c.Revision <= 1 && c.AuthRevision <= 1))
}

// mayHaveWritesAfter reports whether the entries by which c is newer are more than an election. Under a new leader,
// other writes may have got the last revisions of source. Those to v2 keys have none.
func (c Copy) mayHaveWritesAfter(source Copy) bool {
	compared := c.Values.Digest != 0 && source.Values.Digest != 0
	return c.After(source.Point) || c.HasV2 || (compared && c.Values.Digest != source.Values.Digest)
}
