package bucket

import (
	"context"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"kalamlog.dev/kalam/internal/system/clock"
)

// metadataTimeout bounds a request for the credentials of a role.
const metadataTimeout = 5 * time.Second

func (o *Options) credentials() *credentials.Credentials {
	if o.AccessKey != "" {
		return credentials.NewStaticV4(o.AccessKey, o.SecretKey, "")
	}
	return credentials.NewChainCredentials(o.providers())
}

func (o *Options) providers() []credentials.Provider {
	chain := []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}
	if o.MetadataLookup && !strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true") {
		chain = append(chain, &credentials.IAM{Client: &http.Client{Timeout: metadataTimeout}})
	}
	return chain
}

// newTransport returns a transport whose connections fail after timeout without progress. A limit
// on whole requests would also fail large transfers.
func newTransport(timeout time.Duration) *http.Transport {
	dialer := &net.Dialer{Timeout: timeout}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 16, IdleConnTimeout: timeout / 2, DisableCompression: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &timedConn{Conn: c, timeout: timeout}, nil
		},
	}
}

// timedConn extends both deadlines on every call, because the read of a response is already pending
// during an upload.
type timedConn struct {
	net.Conn
	timeout time.Duration
}

func (c *timedConn) extend() { _ = c.SetDeadline(clock.System{}.Now().Add(c.timeout)) }

func (c *timedConn) Read(p []byte) (int, error) {
	c.extend()
	return c.Conn.Read(p)
}

func (c *timedConn) Write(p []byte) (int, error) {
	c.extend()
	return c.Conn.Write(p)
}
