package ws

import (
	"context"
	"time"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/api/http/hijack"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
)

// inBackground runs f, unless the connection has closed. serve waits for it.
func (k *socket) inBackground(f func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.mu.closed {
		k.background.Go(f)
	}
}

func (k *socket) stopBackground() {
	k.mu.Lock()
	k.mu.closed = true
	k.mu.heartbeat.Stop()
	k.mu.Unlock()
	k.background.Wait()
}

func (k *socket) scheduleHeartbeat(ctx context.Context, after time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.mu.closed {
		k.mu.heartbeat = time.AfterFunc(after, func() { k.heartbeat(ctx) })
	}
}

// heartbeat prevents proxies from treating an idle connection as dead.
func (k *socket) heartbeat(ctx context.Context) {
	if left := hijack.HeartbeatInterval - k.tcp.idleTime(); left > time.Second {
		k.scheduleHeartbeat(ctx, left)
		return
	}
	k.scheduleHeartbeat(ctx, hijack.HeartbeatInterval)
	k.inBackground(func() {
		wait, cancel := context.WithTimeout(ctx, hijack.HeartbeatInterval)
		defer cancel()
		// The pong is not read while the reader waits for requests to finish. Only sending the ping
		// matters.
		_ = k.conn.Ping(wait)
	})
}

// KeepAlive implements hijack.Conn. It only warns a caller whose token expires soon, because a
// WebSocket has its own heartbeat, which waits for a response.
func (k *socket) KeepAlive() {
	if at, soon := k.caller.Expires(); soon {
		k.handler.Conns.Go(func() {
			_ = k.send(response.Encode(wire.SocketEvent{ID: authID, Event: wire.Expiring, Data: response.Encode(wire.Expiry{At: at})}))
		})
	}
}

// CallerChanged implements callers.Follower. It closes the connection when the caller's login ends. It ignores
// changes of rights, which each request checks again.
func (k *socket) CallerChanged(ended *problem.Error) {
	k.mu.Lock()
	first := ended != nil && !k.mu.signedOut
	k.mu.signedOut = k.mu.signedOut || first
	k.mu.Unlock()
	if first {
		k.inBackground(func() { k.close(websocket.StatusPolicyViolation, ended) })
	}
}
