// Package faults runs Kalam servers, injects one fault at a time while clients of every kind are
// active, and checks the responses that the clients received. Packages network and cluster provide
// hosts, disks and processes that can fail. Package load implements the clients, package history
// records their operations and observations, and package check contains the checkers, which are
// pure functions of the history.
package faults
