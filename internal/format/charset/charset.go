// Package charset converts text from common character encodings to UTF-8.
package charset

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"mime"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
)

// UTF8 reads a body in the encoding that it is in, by its first bytes or else the charset of its
// content type, as UTF-8 without a byte-order mark. Without either it is taken for UTF-8. What is
// not is found by CheckUTF8.
func UTF8(in io.Reader, contentType string) (io.Reader, error) {
	declared, err := charsetOf(contentType)
	if err != nil {
		return nil, err
	}
	return &decoder{in: in, declared: declared}, nil
}

// charsetOf returns the encoding that a content type names, nil if that is UTF-8 or none.
func charsetOf(contentType string) (encoding.Encoding, error) {
	if !strings.Contains(strings.ToLower(contentType), "charset") {
		return nil, nil //nolint:nilnil // the frequent case, quickly
	}
	_, parameters, err := mime.ParseMediaType(contentType)
	name := strings.ToLower(strings.TrimSpace(parameters["charset"]))
	if err != nil || name == "" || name == "utf-8" || name == "utf8" || name == "us-ascii" {
		return nil, nil //nolint:nilnil,nilerr // a type that does not parse is judged by what the body is
	}
	return lookup(name)
}

// lookup returns the encoding that has the given name, nil for UTF-8.
func lookup(name string) (encoding.Encoding, error) {
	if e, ok := codePages[strings.ToLower(name)]; ok {
		return e, nil
	}
	e, err := htmlindex.Get(cmp.Or(aliases[strings.ToLower(name)], name))
	if err != nil || e == encoding.Replacement {
		return nil, problem.New(problem.Unsupported, "charset=%s is no encoding that is known here", jsontext.Shortened([]byte(name))).WithHint("send UTF-8")
	}
	if e == unicode.UTF8 { // its decoder would replace invalid bytes
		return nil, nil //nolint:nilnil // UTF-8 needs no decoder
	}
	return e, nil
}

// codePages are the encodings of DOS programs, which the WHATWG Encoding Standard lacks.
var codePages = map[string]encoding.Encoding{
	"cp437": charmap.CodePage437, "cp850": charmap.CodePage850, "cp852": charmap.CodePage852,
	"ibm437": charmap.CodePage437, "ibm850": charmap.CodePage850, "ibm852": charmap.CodePage852,
}

// aliases are common names that the WHATWG Encoding Standard lacks.
var aliases = map[string]string{"latin-1": "latin1", "cp932": "shift_jis", "cp936": "gbk", "cp949": "euc-kr", "macroman": "macintosh", "utf-8-sig": "utf-8"}

// Decode reads text in the named encoding as UTF-8. A byte-order mark takes precedence over the
// name, and "" stands for UTF-8.
func Decode(in io.Reader, name string) (io.Reader, error) {
	declared, err := lookup(cmp.Or(name, "utf-8"))
	if err != nil {
		return nil, err
	}
	return &decoder{in: in, declared: declared}, nil
}

// decoder looks at the beginning of a body when it is first read: a client may wait with it until
// it is asked.
type decoder struct {
	in       io.Reader
	declared encoding.Encoding
	begun    bool
}

// Read implements io.Reader.
func (d *decoder) Read(p []byte) (int, error) {
	if d.begun || len(p) < longestMark {
		return d.in.Read(p)
	}
	d.begun = true
	n, err := io.ReadAtLeast(d.in, p, longestMark)
	if err == io.ErrUnexpectedEOF { // its word for a short body
		err = io.EOF
	}
	if name := packedAs(p[:n]); name != "" {
		return 0, problem.New(problem.BadRequest, "the body is packed with %s, and no header says so", name).WithHint("add the header Content-Encoding: %s", name)
	}
	if name := unreadable(p[:n]); name != "" {
		return 0, problem.New(problem.Unsupported, "the body is %s, not text", name).WithHint("kalam load reads such files")
	}
	e, mark := sniff(p[:n])
	if e == nil && mark == 0 {
		e = d.declared
	}
	if e == nil {
		return copy(p, p[mark:n]), err
	}
	d.in = transform.NewReader(bufio.NewReader(&remainder{in: d.in, head: bytes.Clone(p[mark:n]), err: err}), e.NewDecoder())
	if e != little && e != big {
		d.in = transform.NewReader(d.in, &exact{})
	}
	return d.in.Read(p)
}

// longestMark is how many bytes of a body sniff looks at, at most.
const longestMark = 3

// packedAs recognizes a body that was sent as a packed file is. No text begins like that.
func packedAs(head []byte) string {
	switch {
	case bytes.HasPrefix(head, []byte("\x1F\x8B")):
		return "gzip"
	case bytes.HasPrefix(head, []byte("\x28\xB5\x2F")):
		return "zstd"
	}
	return ""
}

// unreadable names a binary format that begins with head.
func unreadable(head []byte) string {
	switch {
	case bytes.HasPrefix(head, []byte("PK\x03")):
		return "a zip archive or an Excel workbook"
	case bytes.HasPrefix(head, []byte("\xFD7z")):
		return "compressed with xz"
	}
	return ""
}

// ErrCharacter is the cause of the problem of a text with bytes that its encoding lacks.
var ErrCharacter = errors.New("charset: no such character")

// exact refuses the replacement character, which decoders write for bytes that their encoding lacks.
type exact struct {
	transform.NopResetter
	lines int // that are complete
}

// Transform implements transform.Transformer.
func (e *exact) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	if before, _, found := bytes.Cut(src, []byte("\uFFFD")); found {
		line := e.lines + bytes.Count(before, []byte("\n")) + 1
		return 0, 0, problem.New(problem.BadRequest, "line %d: the text has bytes that are not characters in its encoding", line).
			WithHint("name the encoding in which it was saved").Because(ErrCharacter)
	}
	nDst, nSrc, err = encoding.UTF8Validator.Transform(dst, src, atEOF)
	e.lines += bytes.Count(src[:nSrc], []byte("\n"))
	return nDst, nSrc, err
}

var (
	little = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	big    = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
)

// sniff tells the encoding from a byte-order mark of mark bytes, or from the zero beside the first
// character of a JSON text; nil is UTF-8.
func sniff(head []byte) (e encoding.Encoding, mark int) {
	switch {
	case bytes.HasPrefix(head, []byte("\xEF\xBB\xBF")):
		return nil, 3
	case bytes.HasPrefix(head, []byte("\xFF\xFE")):
		return little, 2
	case bytes.HasPrefix(head, []byte("\xFE\xFF")):
		return big, 2
	case len(head) >= 2 && head[0] != 0 && head[1] == 0:
		return little, 0
	case len(head) >= 2 && head[0] == 0 && head[1] != 0:
		return big, 0
	}
	return nil, 0
}

// remainder gives the head of a body again, then what follows it.
type remainder struct {
	in   io.Reader
	head []byte
	err  error // that came with the head
}

// Read implements io.Reader.
func (r *remainder) Read(p []byte) (int, error) {
	if len(r.head) > 0 {
		n := copy(p, r.head)
		r.head = r.head[n:]
		return n, nil
	}
	if r.err != nil {
		return 0, r.err
	}
	return r.in.Read(p)
}

// CheckUTF8 refuses text that is in another encoding than it should be. Whoever decodes it would
// put U+FFFD in place of letters.
func CheckUTF8(text []byte) *problem.Error {
	if utf8.Valid(text) {
		return nil
	}
	for at := 0; at < len(text); {
		r, n := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && n == 1 {
			return problem.New(problem.BadRequest, "the text is not UTF-8 but probably windows-1252 (Latin-1) or another code page: %q has the byte 0x%02X",
				around(text, at), text[at]).WithHint("save it as UTF-8, or add its encoding to the header Content-Type, as in ; charset=windows-1252")
		}
		at += n
	}
	return nil
}

// around returns the word in which text[at] is, with ? for what is no ASCII.
func around(text []byte, at int) string {
	letter := func(c byte) bool { return c >= utf8.RuneSelf || c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'z' }
	from, to := at, at+1
	for from > 0 && at-from < 20 && letter(text[from-1]) {
		from--
	}
	for to < len(text) && to-at < 20 && letter(text[to]) {
		to++
	}
	return strings.Map(func(r rune) rune {
		if r >= utf8.RuneSelf {
			return '?'
		}
		return r
	}, string(text[from:to]))
}
