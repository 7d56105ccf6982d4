package shell

import (
	"cmp"
	"fmt"
	"io"
	"net/http"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/terminal"
)

// PrintWarnings prints the warnings of a complete reply whose format has no place for them.
func PrintWarnings(out io.Writer, reply *http.Response) {
	_, _ = io.Copy(io.Discard, reply.Body) // a decoder may stop before the trailer
	printWarnings(out, wire.ParseWarnings(cmp.Or(reply.Trailer.Get(wire.WarningsHeader), reply.Header.Get(wire.WarningsHeader))))
}

func printWarnings(out io.Writer, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintln(out, "WARNING:", terminal.Clean(warning))
	}
}
