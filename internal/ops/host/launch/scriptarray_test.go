package launch

import (
	"io/fs"
	"strconv"
	"strings"
	"testing"
)

func TestFlagsFromFilesAndArrays(t *testing.T) {
	texts := map[string]string{"/flags": "--name=a\n--data-dir=/d\n", "/args": "# flags\n--name='a b'\n--data-dir=${D}/etcd\n"}
	files := ScriptFiles{
		Read: func(file string) ([]byte, error) { return []byte(texts[file]), nil },
		Run: func(argv ...string) (string, error) {
			if text, ok := texts[argv[len(argv)-1]]; ok && argv[0] == "stat" {
				return strconv.Itoa(len(text)), nil
			}
			return "", fs.ErrNotExist
		},
	}
	const array = `; exec etcd "${A[@]}"`
	for script, want := range map[string]string{
		`exec etcd $(cat /flags)`:                      "--name=a|--data-dir=/d",
		`exec etcd $(<flags)`:                          "--name=a|--data-dir=/d",
		`exec etcd $(cat /missing)`:                    "?",
		`settings >/flags; exec etcd $(cat /flags)`:    "?",
		`exec etcd $(cat /flags | sort)`:               "?",
		`D=/x; declare -a A="($(cat /args))"` + array:  "--name=a b|--data-dir=/x/etcd",
		`declare -a A="($(settings))"` + array:         "?",
		`declare -a A=(--name "a b")` + array:          "--name|a b",
		`declare -a A; A+=(--debug)` + array:           "--debug",
		`A=(--name=a); A+=(--debug)` + array:           "--name=a|--debug",
		`A=(--name=a); if x; then A+=(-x); fi` + array: "--name=a|?",
		`A=(--name=$(settings))` + array:               "?",
		`A=(--name=a -x); unset 'A[1]'` + array:        "?",
		`A=(--name=a -x); A[1]=-y` + array:             "?",
		`A=(--name=a -x); A=-y` + array:                "?",
	} {
		l, err := ReadScript(script, Launch{}, files)
		if got := strings.ReplaceAll(strings.Join(l.Args, "|"), Unknown, "?"); err != nil || got != want {
			t.Errorf("%s: got %s, %v; want %s", script, got, err, want)
		}
	}
}
