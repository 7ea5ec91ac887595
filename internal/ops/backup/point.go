package backup

import (
	"time"

	"theseus/internal/shared/parse"
)

// ParsePoint reads a revision or a time, as [parse.RevisionOrTime] does.
func ParsePoint(text string, now time.Time) (Point, error) {
	p, err := parse.RevisionOrTime(text, now)
	return Point(p), err
}

// PointArgument is ParsePoint for a flag or an argument; see [parse.PointArgument].
func PointArgument(flag, text string, now time.Time) (Point, string, error) {
	p, note, err := parse.PointArgument(flag, text, now)
	return Point(p), note, err
}
