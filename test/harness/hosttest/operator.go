package hosttest

import (
	"fmt"
	"regexp"
	"strings"
)

var instruction = regexp.MustCompile(
	`(?m)^(?: +\d\. )?(?:in line (\d+) of (.*), replace '(.*)' by '(.*)'|run: (.*))\r?$`)

// Obey returns a shell script that does literally what the instructions for a member of the kind manual say.
func Obey(instructions string) string {
	var script []string
	for _, m := range instruction.FindAllStringSubmatch(instructions, -1) {
		if m[5] != "" {
			script = append(script, strings.TrimSpace(m[5]))
		} else {
			script = append(script, fmt.Sprintf("sed -i '%ss|%s|%s|' %s", m[1], m[3], m[4], m[2]))
		}
	}
	return strings.Join(script, "\n")
}
