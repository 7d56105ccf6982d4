package shell

import "io"

// unixLines ends the lines of a CSV that passes through with LF instead of the CR LF of the
// standard, as psql does: programs that split lines keep the CR as a part of the last column. Line
// ends within quotes are data and stay.
type unixLines struct {
	out    io.Writer
	quoted bool
	held   bool // a CR outside of quotes, which counts only if no LF follows
}

// Write implements io.Writer.
func (u *unixLines) Write(p []byte) (int, error) {
	lines := make([]byte, 0, len(p)+1)
	for _, c := range p {
		if u.held && c != '\n' {
			lines = append(lines, '\r')
		}
		if u.held = c == '\r' && !u.quoted; u.held {
			continue
		}
		if c == '"' {
			u.quoted = !u.quoted
		}
		lines = append(lines, c)
	}
	if _, err := u.out.Write(lines); err != nil {
		return 0, err
	}
	return len(p), nil
}

// UnixLines returns a writer that ends the lines of a CSV as psql does, and passes them on.
func UnixLines(out io.Writer) io.Writer { return &unixLines{out: out} }
