// Package procedures runs operators' procedures on real etcd, on the last release and on this build. Wherever one
// of the first two ends up serving the right data, this build must too.
//
// A procedure is a file in testdata, with one step a line. It begins and ends with the members m1, m2 and m3 serving,
// so procedures can follow each other. Every member runs under a supervisor that restarts it. An application stays
// logged in throughout, with a watch on a quiet key and a lease.
//
// A step is a verb from steps_test.go, followed by members and other arguments. Lines with # are comments, and these
// lines describe the procedure:
//
//	beyond          no control needs to pass
//	exception TEXT  this build differs on purpose; TEXT begins its row in docs/reference/exceptions.md
//	control VERSION this release is a control too, because the last one has the exception already
//
// In an exception, the steps that begin with "theseus" check the refusal and take the way on. etcd skips them, and
// both must pass. An exception without such steps must end worse than a control.
package procedures
