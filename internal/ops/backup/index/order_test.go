package index

import (
	"testing"
	"time"

	"theseus/internal/statemachine/authstate"
)

// Names have the second in which a backup began, and then a random part.
func TestABackupWithAnEarlierNameEndsLater(t *testing.T) {
	s := newSite(t)
	logged := s.run(1)[0]
	single := logged
	single.ID = "prod-20200101T000000Z-ffff"
	single.File = single.ID + ".db"
	single.Log = ""
	s.store(single)
	logged.Taken = logged.Taken.Add(time.Second)
	s.store(logged)
	s.finds(Point{Revision: logged.Revision + 2}, logged, 20)
}

// The time of a backup is rounded down, so it can seem older than the end of a log that lacks its last writes.
func TestABackupInTheLastSecondOfALog(t *testing.T) {
	s := newSite(t)
	logged := s.run(1)[0]
	s.next.From = s.next.From.Add(300 * time.Millisecond)
	s.write(0)
	s.backup("")
	s.finds(Point{}, logged, 20)
	s.next.First++
	s.finds(Point{}, s.backup(""), 20)
}

func TestBackupsOfOneSecondDifferOnlyInUsers(t *testing.T) {
	s := newSite(t)
	later := s.backup("")
	later.Auth = &authstate.Version{Revision: 3}
	s.store(later)
	earlier := later
	earlier.ID = "prod-20200101T000000Z-ffff"
	earlier.File = earlier.ID + ".db"
	earlier.Auth = &authstate.Version{Revision: 2}
	s.store(earlier)
	s.finds(Point{}, later, 20)
}
