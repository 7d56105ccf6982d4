package network

import (
	"errors"
	"fmt"
	"strconv"
)

const (
	namesDir = "/run/netns"
	bridge   = "kalam0"
	subnet   = "10.77.0."
	// HubAddress is this process's address on the bridge. It can reach every host, regardless of
	// partitions between hosts.
	HubAddress = subnet + "254"
	maxHosts   = 200
)

// Network is a bridge with hosts.
type Network struct {
	hosts []*Host
}

// New creates a network of n hosts, numbered from 1. The process must be inside a sandbox, and can
// create only one network.
func New(n int) (*Network, error) {
	if !Inside() {
		return nil, errors.New("network: not inside a sandbox")
	}
	if n < 1 || n > maxHosts {
		return nil, fmt.Errorf("network: %d hosts", n)
	}
	if err := setUpMounts(); err != nil {
		return nil, err
	}
	for _, command := range [][]string{
		{"ip", "link", "set", "lo", "up"},
		{"ip", "link", "add", bridge, "type", "bridge"},
		{"ip", "addr", "add", HubAddress + "/24", "dev", bridge},
		{"ip", "link", "set", bridge, "up"},
	} {
		if err := run(nil, "", command...); err != nil {
			return nil, err
		}
	}
	w := &Network{}
	for i := 1; i <= n; i++ {
		h, err := newHost(i)
		if err != nil {
			return nil, err
		}
		w.hosts = append(w.hosts, h)
	}
	return w, nil
}

// Host returns the host with the given number, starting at 1.
func (w *Network) Host(number int) *Host { return w.hosts[number-1] }

// Heal removes all network faults.
func (w *Network) Heal() error {
	var errs []error
	for _, h := range w.hosts {
		errs = append(errs, h.Heal())
	}
	return errors.Join(errs...)
}

// Isolate partitions a group of hosts from all other hosts, in both directions. This process can
// still reach them.
func (w *Network) Isolate(group ...int) error {
	inside := map[int]bool{}
	for _, n := range group {
		inside[n] = true
	}
	var errs []error
	for _, n := range group {
		for _, other := range w.hosts {
			if !inside[other.number] {
				errs = append(errs, w.CutOneWay(other.number, n), w.CutOneWay(n, other.number))
			}
		}
	}
	return errors.Join(errs...)
}

// CutOneWay drops the packets from one host to another, but not those in the other direction.
func (w *Network) CutOneWay(from, to int) error {
	return w.Host(to).filter("ip saddr " + w.Host(from).Address + " drop")
}

// Lose drops about the given percentage (1 to 100) of the packets between hosts.
func (w *Network) Lose(percent int) error {
	return w.between("numgen random mod 100 <= " + strconv.Itoa(percent-1) + " drop")
}

// Reset responds to about the given percentage (1 to 100) of the TCP packets between hosts with a
// reset, which breaks the connection.
func (w *Network) Reset(percent int) error {
	return w.between("meta l4proto tcp numgen random mod 100 <= " + strconv.Itoa(percent-1) + " reject with tcp reset")
}

// Slow limits the traffic that each host receives from other hosts to the given number of kilobytes
// per second. Excess packets are dropped.
func (w *Network) Slow(kilobytes int) error {
	return w.between(fmt.Sprintf("limit rate over %d kbytes/second burst %d kbytes drop", kilobytes, kilobytes/4+1))
}

func (w *Network) between(action string) error {
	var errs []error
	for _, h := range w.hosts {
		errs = append(errs, h.filter("ip saddr != "+HubAddress+" "+action))
	}
	return errors.Join(errs...)
}
