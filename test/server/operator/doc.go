// Package operator runs the real binary through common operator tasks and mistakes:
// lost data, damaged files, full disks, stops and TLS. A mistake must produce an error
// that says what is wrong and what to do, and must change nothing.
package operator
