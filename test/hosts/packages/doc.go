// Package packages tests the output of `make dist` the way users install it. The .deb and the
// .rpm go into a private Debian tree, the images into the local Docker engine, and the arm64
// builds run under an emulator.
//
// THESEUS_DIST names the directory with the packages. Without it, only the image is built and
// tested, and only where a Docker engine runs.
package packages
