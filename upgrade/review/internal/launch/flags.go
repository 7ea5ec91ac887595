package launch

import (
	_ "embed"
	"strconv"
	"strings"
	"sync"
)

//go:embed flags.tsv
var flagText string

// Flag is the history of one flag of etcd, 3.1 to 3.7. Minors are 3.x.
type Flag struct {
	Name, Kind string
	Since      int
	Until      int // the last minor that has it; 0: 3.7 still has it
	Instead    string
}

// Flags returns the flag history by name.
var Flags = sync.OnceValue(func() map[string]Flag { return parseFlags(flagText) })

func parseFlags(text string) map[string]Flag {
	m := map[string]Flag{}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		c := strings.Split(strings.TrimSpace(line), "\t")
		since, err1 := strconv.Atoi(c[2])
		until, err2 := strconv.Atoi(c[3])
		if len(c) != 5 || err1 != nil || err2 != nil {
			panic("flags.tsv: bad line " + line)
		}
		m[c[0]] = Flag{c[0], c[1], since, until, c[4]}
	}
	return m
}
