// Command publish pushes the images and the Helm chart of `make dist` to a registry.
//
//	publish [-replace] build/dist registry.example/team
//
// It uses the credentials of `docker login`, and prints each name with the digest that the registry serves
// for it. An interrupted run can be repeated.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
)

func main() {
	replace := flag.Bool("replace", false, "move tags that already have other content")
	flag.Parse()
	if flag.NArg() != 2 {
		fmt.Fprintln(os.Stderr, "usage: publish [-replace] DIR HOST[:PORT][/PATH]")
		os.Exit(2)
	}
	if err := publish(flag.Arg(0), flag.Arg(1), *replace); err != nil {
		fmt.Fprintln(os.Stderr, "publish:", err)
		os.Exit(1)
	}
}

func publish(dir, destination string, replace bool) error {
	to, err := parsePrefix(destination)
	if err != nil {
		return fmt.Errorf("registry %q: %w: use HOST[:PORT][/PATH], such as registry.example/team", destination, err)
	}
	all, err := readRelease(dir, to)
	if err != nil {
		return fmt.Errorf("read the release: %w: run `make dist`", err)
	}
	if err := push(all, replace); err != nil {
		return err
	}
	for _, a := range all {
		fmt.Printf("%s@%s\n", a.tag, a.digest)
	}
	return nil
}

// prefix is a registry's host and an optional path, with a final slash.
type prefix string

// parsePrefix requires a host, because a name without one would mean Docker Hub.
func parsePrefix(text string) (prefix, error) {
	if strings.Contains(text, "://") {
		return "", errors.New("it is a URL")
	}
	text = strings.TrimSuffix(text, "/") + "/"
	_, err := name.NewRepository(text+imageName, name.StrictValidation)
	return prefix(text), err
}

func (p prefix) tag(local string) (name.Tag, error) {
	return name.NewTag(string(p)+local, name.StrictValidation)
}
