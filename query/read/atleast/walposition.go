package atleast

import (
	"context"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/query/read/freshness"
)

// lsn is a byte position in the WAL of PostgreSQL.
type lsn uint64

// walPosition is a parsed token of the form [subscription@]X/Y.
type walPosition struct {
	subscription string // empty if the token is not qualified
	lsn          lsn
}

// IsWALPosition reports whether a token is a position in the source of a subscription.
func IsWALPosition(token string) bool {
	_, ok := parseWALPosition(token)
	return ok
}

// WithToken returns the context of a read that has reached a token. With a WAL position, that read must not use
// a table that does not follow its source.
func WithToken(ctx context.Context, token string) context.Context {
	if !IsWALPosition(token) {
		return ctx
	}
	return freshness.Require(ctx)
}

func parseWALPosition(token string) (_ walPosition, ok bool) {
	at := strings.LastIndexByte(token, '@') // the name may contain one
	highText, lowText, ok := strings.Cut(token[at+1:], "/")
	if !ok || at == 0 {
		return walPosition{}, false
	}
	high, highErr := strconv.ParseUint(highText, 16, 32)
	low, lowErr := strconv.ParseUint(lowText, 16, 32)
	return walPosition{token[:max(at, 0)], lsn(high<<32 | low).beforeHeader()}, highErr == nil && lowErr == nil
}

// beforeHeader moves a position directly after the header of a page to the start of that page. If the
// last record fills its page, pg_current_wal_insert_lsn returns the former, but an idle source reports
// only the latter. No record fits between the two, so the same commits precede both.
func (l lsn) beforeHeader() lsn {
	const pageBytes, longestHeader = 8192, 40 // XLOG_BLCKSZ and SizeOfXLogLongPHD
	if offset := l % pageBytes; offset <= longestHeader {
		return l - offset
	}
	return l
}
