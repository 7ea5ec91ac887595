// Startup is the least that runs etcd in a pod of the test's chart. It acts by the name that it is called by.
package main

import (
	"errors"
	"fmt"
	"os"
	"path"
	"syscall"
)

const programs = "/opt/bitnami/etcd/bin/"

func main() {
	err := fmt.Errorf("%q is not provided", os.Args)
	switch name := path.Base(os.Args[0]); {
	case name == "entrypoint.sh" && len(os.Args) == 1:
		err = start()
	case name == "healthcheck.sh":
		err = probe()
	case name == "prestop.sh":
		err = leave()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// start leaves a file that is not etcd's in the data directory, as Bitnami's image does.
func start() error {
	if os.Geteuid() == 0 { // that image names user 1001, who needs a volume that is open to all
		if err := errors.Join(os.Chmod(path.Dir(dataDir), 0o777), syscall.Setuid(1001)); err != nil {
			return err
		}
	}
	if tracksMember {
		if err := followMarkers(); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dataDir, 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(path.Join(dataDir, "new_member_envs"), nil, 0o600); err != nil {
		return err
	}
	return syscall.Exec(programs+"etcd", []string{"etcd"}, os.Environ())
}

// probe asks the member as root.
func probe() error {
	args := []string{"etcdctl", "endpoint", "health"}
	if ca := os.Getenv("ETCD_TRUSTED_CA_FILE"); ca != "" {
		args = append(args, "--endpoints", "https://127.0.0.1:2379",
			"--cacert", ca, "--cert", os.Getenv("ETCD_CERT_FILE"), "--key", os.Getenv("ETCD_KEY_FILE"))
	}
	if password, err := os.ReadFile(os.Getenv("ETCD_ROOT_PASSWORD_FILE")); err == nil {
		args = append(args, "--user", "root:"+string(password))
	} else {
		args = append(args, "--user", "root:"+os.Getenv("ETCD_ROOT_PASSWORD"))
	}
	return syscall.Exec(programs+"etcdctl", args, nil)
}
