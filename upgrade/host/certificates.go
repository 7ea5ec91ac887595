package host

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"strings"
)

// certificates returns those of a file on the host. What else is in it, such as a private
// key, never leaves it.
func (s *shell) certificates(ctx context.Context, file string) ([]byte, error) {
	if !path.IsAbs(file) {
		return nil, fmt.Errorf("read the certificates in %s: the member's working directory is unknown: use an absolute path", file)
	}
	out, err := s.Script(ctx, `exec sed -n '/-BEGIN CERTIFICATE-/,/-END CERTIFICATE-/p' "$1"`, file)
	if err != nil {
		return nil, fmt.Errorf("read the certificates in %s: %w", file, err)
	}
	return []byte(out), nil
}

// Certificates reads a file of this machine.
func (x *process) Certificates(ctx context.Context, file string) ([]byte, error) {
	if !filepath.IsAbs(file) {
		file = filepath.Join(x.spec.Dir, file)
	}
	return newShell(Spec{}).certificates(ctx, file)
}

// Certificates reads a file of the unit's host.
func (x *systemd) Certificates(ctx context.Context, file string) ([]byte, error) {
	return x.certificates(ctx, file)
}

// Certificates reads them as the supervised process would.
func (x *service) Certificates(ctx context.Context, file string) ([]byte, error) {
	return x.shell.certificates(ctx, file)
}

// Certificates reads the file where it is mounted from.
func (x *containers) Certificates(ctx context.Context, file string) ([]byte, error) {
	got, err := x.live(ctx)
	if err != nil {
		return nil, err
	}
	if !path.IsAbs(file) {
		file = path.Join("/", got.Container.Config.WorkingDir, file)
	}
	m, ok := mountOf(got.Container, file)
	if !ok || m.Source == "" {
		return nil, fmt.Errorf("read the certificates in %s: the file is not mounted from the host into container %s", file, x.spec.Container)
	}
	return x.host.certificates(ctx, m.Source+strings.TrimPrefix(file, strings.TrimSuffix(m.Destination, "/")))
}

// Certificates reads the file where it is mounted from.
func (x *staticPod) Certificates(ctx context.Context, file string) ([]byte, error) {
	m, err := x.read(ctx)
	if err != nil {
		return nil, err
	}
	at := m.hostPath(file)
	if at == "" {
		return nil, fmt.Errorf("read the certificates in %s: the file is not mounted from the host into the pod", file)
	}
	return x.shell.certificates(ctx, at)
}
