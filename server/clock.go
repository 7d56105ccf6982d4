package server

import (
	"context"

	"kalamlog.dev/kalam/cluster/timekeeper"
	"kalamlog.dev/kalam/log"
)

// openClock replaces the server's clock with one that the timekeeper checks. The checks start once
// the log is open.
func (s *Server) openClock(context.Context) error {
	s.timekeeper = timekeeper.New(timekeeper.Options{
		System:     s.clock,
		Dir:        s.config.Server.Data,
		Node:       log.NodeID(s.config.Cluster.NodeID),
		Net:        s.peers.net,
		MaxJump:    s.config.Server.MaxClockJump,
		Confirmed:  s.config.Server.ConfirmDate,
		NotReady:   &s.notReady,
		Logger:     s.logger.With("part", "clock"),
		Registerer: s.metrics,
	})
	s.clock, s.peers.checkClock = s.timekeeper.Clock(), s.timekeeper.Start
	return nil
}
