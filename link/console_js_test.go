package link

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// A page that a server does not let in is told at once what to do about it. By another name the rig
// is another site.
func TestStrangers(t *testing.T) {
	c := newClient(t, strings.Replace(os.Getenv("LINKTEST_RIG"), "127.0.0.1", "localhost", 1)+"/stranger/shared")
	const want = "server.cors_origins"
	_, err := c.Exec(within(t), "SELECT 1")
	var refusal *Error
	if !errors.As(err, &refusal) || !strings.Contains(refusal.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
