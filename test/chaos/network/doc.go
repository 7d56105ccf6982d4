// Package network gives each server in a test its own host. A host is a network namespace with an
// address, connected to the others by a bridge. Packet filter rules cut links, drop packets and
// reset connections. All hosts exist in a sandbox of network, mount and PID namespaces that the
// process owns. Nothing in the sandbox is visible outside it, and the kernel removes it when the
// process exits for any reason.
//
// The package requires root, iproute2 and nftables.
package network
