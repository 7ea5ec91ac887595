package archivetest

import (
	"fmt"

	"theseus/internal/ops/backup/segment"
)

// Segment decodes a file that must hold exactly one segment.
func Segment(file []byte) (*segment.Segment, error) {
	all, err := segment.Unpack(file)
	if err != nil {
		return nil, err
	}
	if len(all) != 1 {
		return nil, fmt.Errorf("want one segment, but the file has %d", len(all))
	}
	return all[0], nil
}
