// Package controlplane tests the migration, upgrade, restore and recovery of a kubeadm control plane.
package controlplane
