// Package installs migrates etcd clusters that are laid out as common installers do it, on hosts with a real
// systemd, sshd and container engine. See README.md.
package installs
