// Package manual tests the documentation. It runs the commands of the pages in docs/start
// as they are written, except that etcd's releases come from a directory. It also checks
// every link in the repository's Markdown files and every page that other files name.
//
// On a Start page, the "sh" blocks form one Bash script. A "text" block that follows an
// "sh" block quotes that block's output.
package manual
