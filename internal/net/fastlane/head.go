package fastlane

import "bytes"

var crlf = []byte("\r\n")

// begins reports whether a request begins, as far as it is there, with one of the front's lines.
func (f *Front) begins(request []byte) bool {
	for _, line := range f.lines {
		if n := min(len(line), len(request)); string(request[:n]) == line[:n] {
			return true
		}
	}
	return false
}

// plain reports whether a head asks for nothing out of the ordinary and leaves no room for readings
// that differ: HTTP/1.1, one host, a connection that stays open, a body whose length is told or
// none, and no bytes but those that belong there.
func plain(head []byte) bool {
	line, rest, _ := bytes.Cut(head, crlf)
	if !bytes.HasSuffix(line, []byte(" HTTP/1.1")) || !printable(line) {
		return false
	}
	hosts := 0
	for len(rest) > len(crlf) {
		line, rest, _ = bytes.Cut(rest, crlf)
		name, value, ok := bytes.Cut(line, []byte{':'})
		if !ok || !isName(name) || !printable(value) {
			return false
		}
		value = bytes.TrimSpace(value)
		switch {
		case is(name, "Host"):
			hosts++
			if !isHost(value) {
				return false
			}
		case is(name, "Connection"):
			if !is(value, "keep-alive") {
				return false
			}
		case is(name, "Transfer-Encoding"), is(name, "Expect"), is(name, "Upgrade"), is(name, "Trailer"):
			return false
		}
	}
	return hosts == 1
}

// bareLineFeed reports whether a line ends without a carriage return, which some servers take for
// the end of a line and others do not.
func bareLineFeed(b []byte) bool {
	for i, c := range b {
		if c == '\n' && (i == 0 || b[i-1] != '\r') {
			return true
		}
	}
	return false
}

// is compares without regard to case. Most names differ in length, which is quicker to see.
func is(b []byte, s string) bool { return len(b) == len(s) && bytes.EqualFold(b, []byte(s)) }

func printable[T []byte | string](b T) bool {
	for i := range len(b) {
		if c := b[i]; (c < ' ' || c > '~') && c != '\t' {
			return false
		}
	}
	return true
}

func isName[T []byte | string](b T) bool {
	for i := range len(b) {
		if c := b[i]; !alphanumeric(c) && c != '-' && c != '_' {
			return false
		}
	}
	return len(b) > 0
}

func isHost(b []byte) bool {
	for _, c := range b {
		if !alphanumeric(c) && c != '-' && c != '.' && c != ':' && c != '[' && c != ']' {
			return false
		}
	}
	return len(b) > 0
}

func alphanumeric(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' || c >= '0' && c <= '9' }
