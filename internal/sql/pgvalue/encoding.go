package pgvalue

import (
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// Encoding is an extension of ASCII with one byte for each character. The methods of a nil Encoding
// leave text unchanged.
type Encoding struct {
	name  string
	runes [256]rune
	bytes map[rune]byte
}

var encodings = sync.OnceValue(func() map[string]*Encoding {
	all := map[string]*Encoding{"UTF8": nil, "UNICODE": nil, "SQLASCII": nil}
	for names, table := range map[string]*charmap.Charmap{
		"LATIN1 ISO88591": charmap.ISO8859_1, "LATIN2 ISO88592": charmap.ISO8859_2, "LATIN3 ISO88593": charmap.ISO8859_3,
		"LATIN4 ISO88594": charmap.ISO8859_4, "LATIN5 ISO88599": charmap.ISO8859_9, "LATIN6 ISO885910": charmap.ISO8859_10,
		"LATIN7 ISO885913": charmap.ISO8859_13, "LATIN8 ISO885914": charmap.ISO8859_14, "LATIN9 ISO885915": charmap.ISO8859_15,
		"LATIN10 ISO885916": charmap.ISO8859_16, "ISO_8859_5": charmap.ISO8859_5, "ISO_8859_6": charmap.ISO8859_6,
		"ISO_8859_7": charmap.ISO8859_7, "ISO_8859_8": charmap.ISO8859_8, "KOI8R KOI8": charmap.KOI8R, "KOI8U": charmap.KOI8U,
		"WIN866 ALT": charmap.CodePage866, "WIN874": charmap.Windows874, "WIN1250": charmap.Windows1250, "WIN1251 WIN": charmap.Windows1251,
		"WIN1252": charmap.Windows1252, "WIN1253": charmap.Windows1253, "WIN1254": charmap.Windows1254, "WIN1255": charmap.Windows1255,
		"WIN1256": charmap.Windows1256, "WIN1257": charmap.Windows1257, "WIN1258": charmap.Windows1258,
	} {
		e := newEncoding(names, table)
		for name := range strings.FieldsSeq(names) {
			all[encodingKey.Replace(name)] = e
		}
	}
	return all
})

var encodingKey = strings.NewReplacer("-", "", "_", "", "'", "", " ", "", "WINDOWS", "WIN")

// newEncoding corrects the tables of the web's standard where they differ from PostgreSQL's.
func newEncoding(names string, table *charmap.Charmap) *Encoding {
	e := &Encoding{name: strings.Fields(names)[0], bytes: map[rune]byte{}}
	for i := range e.runes {
		b, r := byte(i), table.DecodeByte(byte(i))
		switch {
		case b < 0xA0 && strings.Contains(names, "ISO"):
			r = rune(b)
		case e.name == "KOI8U" && (b == 0xAE || b == 0xBE):
			r = charmap.KOI8R.DecodeByte(b)
		case e.name == "WIN1255" && b == 0xCA:
			r = utf8.RuneError
		}
		e.runes[b], e.bytes[r] = r, b
	}
	delete(e.bytes, utf8.RuneError)
	return e
}

// FindEncoding returns an encoding and its standard name. UTF8 and SQL_ASCII are nil.
func FindEncoding(name string) (*Encoding, string, error) {
	key := encodingKey.Replace(strings.ToUpper(name))
	switch e, ok := encodings()[key]; {
	case !ok:
		return nil, "", unsupported("the encoding %s is not supported; use UTF8 or a single-byte encoding", quoted(name))
	case e != nil:
		return e, e.name, nil
	case key == "SQLASCII":
		return nil, "SQL_ASCII", nil
	}
	return nil, "UTF8", nil
}

// Decode converts text to UTF-8. The result may be text itself.
func (e *Encoding) Decode(text []byte) ([]byte, error) {
	if e == nil || !slices.ContainsFunc(text, func(b byte) bool { return b >= utf8.RuneSelf }) {
		return text, nil
	}
	out := make([]byte, 0, 2*len(text))
	for _, b := range text {
		if e.runes[b] == utf8.RuneError {
			return nil, errNoEquivalent(string([]byte{b}), e.name, "UTF8")
		}
		out = utf8.AppendRune(out, e.runes[b])
	}
	return out, nil
}

// Encode converts dst[start:] from UTF-8 in place. After an error, the result has question marks for
// the characters that the encoding lacks.
func (e *Encoding) Encode(dst []byte, start int) ([]byte, error) {
	if e == nil {
		return dst, nil
	}
	return e.encode(dst[:start], dst[start:])
}

func (e *Encoding) encode(dst, text []byte) (_ []byte, err error) {
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		b, ok := byte(r), true
		if r >= utf8.RuneSelf {
			b, ok = e.bytes[r]
		}
		if !ok {
			if b = '?'; err == nil {
				err = errNoEquivalent(string(r), "UTF8", e.name)
			}
		}
		dst, text = append(dst, b), text[n:]
	}
	return dst, err
}

func errNoEquivalent(character, from, to string) error {
	return invalid("22P05", "character with byte sequence %# x in encoding %q has no equivalent in encoding %q", character, from, to)
}
