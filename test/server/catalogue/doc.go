// Package catalogue checks that Theseus does not have known etcd bugs. Each test is
// numbered after its row in the table in bugs_test.go, and uses real processes, sockets
// and kill -9. For a bug that needs a power cut or a damaged disk, the row names a test
// on simulated disks instead.
package catalogue
