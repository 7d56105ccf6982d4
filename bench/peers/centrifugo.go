package main

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"syscall"

	"github.com/centrifugal/centrifuge-go"
	"github.com/tidwall/gjson"
)

// centrifugoSettings takes the port and the key that signs the tokens of users.
const centrifugoSettings = `{
	"http_server": {"address": "127.0.0.1", "port": %d},
	"usage_stats": {"disabled": true},
	"health": {"enabled": true},
	"log": {"level": "error"},
	"client": {"token": {"hmac_secret_key": %q}},
	"channel": {"without_namespace": {"history_size": 4000, "history_ttl": "10m", "force_recovery": true,
		"allow_user_limited_channels": true, "allow_publish_for_client": true}}
}`

// centrifugo keeps each stream as the history of a channel, to which only its user can subscribe.
type centrifugo struct {
	server       *child
	address, key string
	backend      *centrifuge.Client
}

func startCentrifugo(ctx context.Context, program, dir string) (relay, error) {
	port, err := freePort(ctx)
	if err != nil {
		return nil, err
	}
	c := &centrifugo{address: fmt.Sprintf("127.0.0.1:%d", port), key: rand.Text()}
	settings := filepath.Join(dir, "centrifugo.json")
	if err := os.WriteFile(settings, fmt.Appendf(nil, centrifugoSettings, port, c.key), 0o600); err != nil {
		return nil, err
	}
	log := new(bytes.Buffer)
	if c.server, err = start(log, nil, program, "--config", settings); err != nil {
		return nil, err
	}
	c.backend = c.client("backend")
	err = until(ctx, "connect to Centrifugo", func(ctx context.Context) error {
		if _, err := newWeb("http://"+c.address).call(ctx, http.MethodGet, "/health", "", nil); err != nil {
			return err
		}
		return c.backend.Connect()
	})
	if err != nil {
		c.stop()
		return nil, fmt.Errorf("%w\n%s", err, log)
	}
	return c, nil
}

// client returns a client with a JWT of a user.
func (c *centrifugo) client(user string) *centrifuge.Client {
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"HS256","typ":"JWT"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":%q}`, user))
	mac := hmac.New(sha256.New, []byte(c.key))
	mac.Write([]byte(signed))
	return centrifuge.NewProtobufClient("ws://"+c.address+"/connection/websocket", centrifuge.Config{Token: signed + "." + encode(mac.Sum(nil))})
}

func (c *centrifugo) pid() int { return c.server.cmd.Process.Pid }

func (c *centrifugo) stop() {
	c.backend.Close()
	c.server.end(syscall.SIGKILL)
}

func (c *centrifugo) follow(ctx context.Context, user int, got func(int64)) error {
	client := c.client(fmt.Sprint("u", user))
	context.AfterFunc(ctx, client.Close)
	subscription, err := client.NewSubscription(fmt.Sprint("tokens#u", user))
	if err != nil {
		return err
	}
	ready := make(chan error, 1)
	subscription.OnSubscribed(func(centrifuge.SubscribedEvent) { offer(ready, nil) })
	subscription.OnUnsubscribed(func(e centrifuge.UnsubscribedEvent) { offer(ready, fmt.Errorf("unsubscribed: %s", e.Reason)) })
	client.OnDisconnected(func(e centrifuge.DisconnectedEvent) { offer(ready, fmt.Errorf("disconnected: %s", e.Reason)) })
	subscription.OnPublication(func(e centrifuge.PublicationEvent) { got(gjson.GetBytes(e.Data, "due").Int()) })
	if err := subscription.Subscribe(); err != nil {
		return err
	}
	if err := client.Connect(); err != nil {
		return err
	}
	return <-ready
}

func (c *centrifugo) producer(ctx context.Context, stream int) (func(token) error, error) {
	channel := fmt.Sprint("tokens#u", stream)
	return func(t token) error {
		data, err := json.Marshal(t)
		if err == nil {
			_, err = c.backend.Publish(ctx, channel, data)
		}
		return err
	}, nil
}
