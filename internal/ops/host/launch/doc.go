// Package launch reads how a member is started. Review and the executors both use it, so they agree on what a file
// means. It runs nothing and does no I/O: a caller passes texts, or functions that fetch them.
//
// [ReadCommand] and [ReadScript] answer the whole question. They follow a command through wrappers, shells and
// scripts, and return a [Launch]: the member's own program, arguments, variables, directory and user. A part that only
// running a script would tell is [Unknown], never a guess. If not even the start can be found, the error matches
// [ErrOpaque]. [Survey] is for a file that may start any number of members, or none, and lists them all.
//
// The readers of the single formats judge nothing. A result that comes from a text has its line, counted from 1. One
// that comes from a list of arguments has its index, by which the caller finds the line.
//
//   - [WrapperOf] knows the programs that run another command, such as nice, sudo, flock and sh.
//   - [ReadRun] reads the arguments of "docker run", and of the engines that share its syntax.
//   - [ReadUnit] reads a systemd unit. [ExpandExec] and [Specifiers] put in its variables and its name.
//   - [ReadEnvFile] reads an environment file, by the rules of systemd, of docker, of Compose or of a shell.
//   - [Variables] expands the words of a script whose environment is not known.
//   - [ExpandPod] expands the references in a pod's command and variables, and [ExpandCompose] those in a Compose file.
package launch
