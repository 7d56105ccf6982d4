package manual

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"kalamlog.dev/kalam/test/manual/page"
)

// socket sends the lines of a block that begin with ">", and waits for those that begin with "<".
// Responses may arrive in any order.
func (r *reader) socket(t *testing.T, b page.Block) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	c, _, err := websocket.Dial(ctx, r.server.URL+"/v1/ws", &websocket.DialOptions{HTTPClient: r.server.HTTP})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseNow()
	var came []string
	for line := range strings.Lines(b.Text) {
		if message, sent := strings.CutPrefix(line, "> "); sent {
			if err := c.Write(ctx, websocket.MessageText, []byte(message)); err != nil {
				t.Fatal(err)
			}
		}
		want, shown := strings.CutPrefix(line, "< ")
		for shown {
			if i := slices.IndexFunc(came, func(m string) bool { return prints(want, m) }); i >= 0 {
				came = slices.Delete(came, i, i+1)
				break
			}
			_, message, err := c.Read(ctx)
			if err != nil {
				t.Fatalf("%s:%d: %q does not come: %v\n%s", b.Page, b.Line, want, err, strings.Join(came, "\n"))
			}
			came = append(came, string(message))
		}
	}
}
