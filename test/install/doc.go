// Package install builds the release artifacts with release.sh. Its tests install each artifact as
// described in docs/start/install.md, from a git URL and from packaged files, in a directory outside the
// checkout.
package install
