// Package kalam runs a Kalam server inside another program.
//
//	server, err := kalam.Start(ctx, kalam.Options{ConfigFile: "kalam.toml"})
//	if err != nil {
//		return err
//	}
//	defer server.Close()
//
// The server has all the features of "kalam serve". The program can supply sharding strategies, a
// logger, listeners and a clock. It connects to the server like any other client, for example with
// package link.
package kalam

import (
	"context"
	"net"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/server"
)

// ErrDiverged is the error of Start or Wait for a node of a cluster whose data differ from those of
// the other nodes. Call Start again, which rebuilds the data from the other nodes.
var ErrDiverged = log.ErrDiverged

// Server is a running server. Its methods may be called from several goroutines.
type Server struct{ server *server.Server }

// Start starts a server and returns when it takes requests. The server runs until ctx is done or
// Close is called. An error about the configuration names everything that is wrong with it.
func Start(ctx context.Context, o Options) (*Server, error) {
	parts, err := o.parts()
	if err != nil {
		o.closeListeners()
		return nil, err
	}
	s, err := server.Start(ctx, parts)
	if err != nil {
		return nil, err
	}
	return &Server{s}, nil
}

// HTTPAddr returns the address at which the server takes HTTP requests.
func (s *Server) HTTPAddr() net.Addr { return s.server.HTTPAddr() }

// KafkaAddr returns the address at which the server takes Kafka clients, or nil if it takes none.
func (s *Server) KafkaAddr() net.Addr { return s.server.KafkaAddr() }

// PostgresAddr returns the address of the PostgreSQL listener, or nil if there is none.
func (s *Server) PostgresAddr() net.Addr { return s.server.PostgresAddr() }

// SetupToken returns the token with which POST /v1/auth/setup gives the user root its first
// password. It is empty if nobody needs one: root has a password, or whoever reaches the server is
// root. The token is good until the server ends.
func (s *Server) SetupToken() string { return s.server.SetupToken() }

// Wait returns when the server has ended. The error says why the server could not go on, or what
// failed while it ended. It is nil after an end that was asked for.
func (s *Server) Wait() error { return s.server.Wait() }

// Close ends the server: it takes no new requests, answers those in progress, writes what is in
// memory to disk and closes its files. Close returns when all of that is done, with the error of
// Wait. It may be called more than once.
func (s *Server) Close() error { return s.server.Close() }
