package facts

import (
	"strings"

	"theseus/version"
)

// Artifact names a program in each form in which it is available.
type Artifact struct{ Binary, Image, Package string }

// For keeps the one form that suits a member, which now runs an image, a packaged program or neither.
func (a Artifact) For(image, packaged bool) Artifact {
	switch {
	case a.Image != "" && (image || a == Artifact{Image: a.Image}):
		return Artifact{Image: a.Image}
	case a.Package != "" && (packaged || a.Binary == ""):
		return Artifact{Package: a.Package}
	}
	return Artifact{Binary: a.Binary}
}

// ReadVersion reads what a program printed when asked for its version.
func ReadVersion(text string) (v version.Version, product string, theseus bool) {
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		value = strings.TrimSpace(value)
		switch name {
		case "etcd Version":
			v, _ = version.Parse(value)
		case "theseus Version":
			product, theseus = value, true
		case "Git SHA":
			if p, ok := strings.CutPrefix(value, "theseus-"); ok {
				product, theseus = p, true
			}
		}
	}
	return v, product, theseus
}
