package create

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"theseus/internal/lazy"
	"theseus/internal/memberurl"
	"theseus/internal/ops/cluster/provision"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/lists"
)

const (
	maxMembers   = 9
	maxNameBytes = 40 // a certificate's subject holds 64
	// localStride separates the ports of local members.
	localStride = 10
	loopback    = "127.0.0.1"
)

var (
	hostName = lazy.Regexp(`^[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$`)
	// sshLogin is USER@, with an optional port.
	sshLogin = lazy.Regexp(`^([A-Za-z0-9_][\w.-]*@)?(:[1-9][0-9]{0,4})?$`)
	// plainPath needs no quoting in a unit, or in a Docker mount.
	plainPath = lazy.Regexp(`^(/[\w.-]+)+$`)
)

// hostOptions are the flags that create and add --host share.
type hostOptions struct {
	flags  *pflag.FlagSet
	ssh    string
	sshKey string
	sudo   bool
	binary string
	certs  string
}

func (o *hostOptions) register(flags *pflag.FlagSet, binaryDefault string) {
	o.flags = flags
	flags.StringVar(&o.ssh, "ssh", "", "log in to the hosts as `USER@`, or USER@:PORT")
	flags.StringVar(&o.sshKey, "ssh-key", "", "SSH private key `FILE` (default: the agent and the default keys)")
	flags.BoolVar(&o.sudo, "sudo", false, "run commands on the hosts through sudo -n")
	flags.StringVar(&o.binary, "binary", "", "install the program in `FILE` (default: "+binaryDefault+")")
	flags.StringVar(&o.certs, "certs", "", "use the CAs or certificates in `DIR` (see docs/operate/deploy.md)")
}

// check validates the flags, and makes their paths absolute.
func (o *hostOptions) check() error {
	if !sshLogin().MatchString(o.ssh) {
		return fmt.Errorf("--ssh %q: use USER@ or USER@:PORT, such as root@", o.ssh)
	}
	for _, path := range []*string{&o.sshKey, &o.binary, &o.certs} {
		if *path == "" {
			continue
		}
		abs, err := filepath.Abs(*path)
		if err != nil {
			return err
		}
		*path = abs
	}
	return nil
}

// login returns how to reach the host at an address.
func (o *hostOptions) login(address string) provision.Login {
	user, port, hasPort := strings.Cut(o.ssh, ":")
	if hasPort {
		port = ":" + port
	}
	if strings.Contains(address, ":") {
		address = "[" + address + "]"
	}
	return provision.Login{SSH: user + address + port, SSHKey: o.sshKey, Sudo: o.sudo}
}

// given returns the first of the named flags that the command line has, or "".
func (o *hostOptions) given(names ...string) string {
	if name, ok := lists.Find(names, o.flags.Changed); ok {
		return "--" + name
	}
	return ""
}

// words returns the named flags that the command line has, in a form that can be parsed again.
func (o *hostOptions) words(names ...string) (words []string) {
	for _, name := range names {
		switch f := o.flags.Lookup(name); {
		case f == nil || !f.Changed:
		case f.Value.Type() == "bool" && f.Value.String() == "true":
			words = append(words, "--"+name)
		default:
			words = append(words, "--"+name+"="+f.Value.String())
		}
	}
	return words
}

// program returns the binary to install.
func (o *hostOptions) program() (provision.Source, error) {
	if o.binary != "" {
		return provision.Source{File: o.binary}, nil
	}
	file, err := os.Executable()
	if err != nil {
		return provision.Source{}, fmt.Errorf("find this program: %w: name it with --binary", err)
	}
	return provision.Source{File: file}, nil
}

// place is a member's name and address.
type place struct{ name, address string }

// parseHosts reads a list of [NAME=]ADDRESS.
func parseHosts(list string) (all []place, err error) {
	words := strings.Split(list, ",")
	if len(words) > maxMembers {
		return nil, fmt.Errorf("--hosts has %d hosts: use at most %d, usually 3 or 5", len(words), maxMembers)
	}
	for i, word := range words {
		p := place{name: "m" + strconv.Itoa(i+1), address: strings.TrimSpace(word)}
		if name, address, named := strings.Cut(p.address, "="); named {
			p = place{name, address}
		}
		if err := checkName("member", p.name); err != nil {
			return nil, err
		}
		if p.address, err = parseAddress(p.address); err != nil {
			return nil, fmt.Errorf("--hosts %w", err)
		}
		for _, other := range all {
			if other.name == p.name || memberurl.Equal(other.address, p.address) {
				return nil, fmt.Errorf("--hosts %q: each member needs its own name and its own host", word)
			}
			if isLoopback(other.address) != isLoopback(p.address) {
				return nil, errors.New("--hosts mixes loopback and other addresses, which cannot reach each other")
			}
		}
		all = append(all, p)
	}
	return all, nil
}

func parseAddress(text string) (string, error) {
	ip, err := netip.ParseAddr(strings.Trim(text, "[]"))
	switch {
	case err == nil && ip.Zone() == "" && !ip.Unmap().IsUnspecified() && !ip.IsMulticast():
		return ip.Unmap().String(), nil
	case err != nil && hostName().MatchString(text):
		return strings.ToLower(text), nil
	}
	return "", fmt.Errorf("%q: use a host's DNS name or IP address; the user goes in --ssh", text)
}

func isLoopback(address string) bool {
	ip, _ := netip.ParseAddr(address) // the zero address is not loopback
	return address == "localhost" || ip.IsLoopback()
}

func checkName(of, name string) error {
	if !inventory.ValidName(name) || len(name) > maxNameBytes {
		return fmt.Errorf("%s name %q: use up to %d letters, digits, dots and dashes", of, name, maxNameBytes)
	}
	return nil
}
