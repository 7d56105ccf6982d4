package shell

import (
	"io"
	"os"
	"unicode/utf8"
	_ "unsafe" // for go:linkname

	"github.com/reeflective/readline"
)

// editorInput is what the line editor reads. Its library documents that the variable may be
// replaced, but keeps it in an internal package.
//
//go:linkname editorInput github.com/reeflective/readline/internal/core.Stdin
var editorInput io.ReadCloser

// acceptUnicode makes the editor insert all characters as they are typed. By default it takes
// U+0080 to U+00FF for keys pressed with Meta, drops combining marks, and loses a character whose
// bytes arrive in two reads.
func acceptUnicode(rl *readline.Shell) {
	editorInput = wholeCharacters{os.Stdin}
	_ = rl.Config.Set("convert-meta", false) // it never fails
	insertASCII := rl.Keymap.Commands()["self-insert"]
	rl.Keymap.Register(map[string]func(){"self-insert": func() {
		keys := rl.Keys.Caller()
		if len(keys) == 0 || keys[len(keys)-1] < utf8.RuneSelf {
			insertASCII()
			return
		}
		rl.History.SkipSave()
		rl.Cursor().InsertAt(keys...)
	}})
}

// wholeCharacters is a terminal whose reads do not end within a UTF-8 sequence.
type wholeCharacters struct{ *os.File }

// Read implements io.Reader.
func (w wholeCharacters) Read(p []byte) (int, error) {
	n, err := w.File.Read(p[:max(len(p)-utf8.UTFMax, min(len(p), 1))])
	for err == nil && n < len(p) && endsWithinCharacter(p[:n]) {
		var more int
		more, err = w.File.Read(p[n : n+1])
		n += more
	}
	return n, err
}

func endsWithinCharacter(b []byte) bool {
	for i := len(b) - 1; i >= max(0, len(b)-utf8.UTFMax); i-- {
		if utf8.RuneStart(b[i]) {
			return !utf8.FullRune(b[i:])
		}
	}
	return false
}
