package textsearch

import (
	"cmp"
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"
)

// tokenKind has only the distinctions that affect lexemes and headlines.
type tokenKind uint8

const (
	noToken      tokenKind = iota
	asciiWord              // the first three are ordered by the characters that they admit
	word                   // letters and marks
	numberedWord           // also digits
	number
	host
	address // of a mailbox, a file or a resource
	markup  // a protocol or an entity
	blank
	tag
)

// token is a part of a document.
type token struct {
	text     string
	kind     tokenKind
	compound bool // the next tokens are its parts
}

func (t token) isIndexed() bool { return t.kind < markup }

// extent is the result of recognizing a token. The zero extent means that there is none.
type extent struct {
	kind       tokenKind
	end        int
	path       int // where the path of a URL begins
	hyphenated bool
}

func (e extent) found() bool { return e.kind != noToken }

// tokenizer splits a document. Its methods take and return byte offsets.
type tokenizer struct {
	text     string
	furthest int  // the last byte that was examined for the current token
	patience int  // bytes that it may yet examine in vain
	noHosts  int  // no host begins before this offset
	inScript bool // the contents of script and style elements are blank
	domains  int  // the number of @ signs before the part of a mailbox that is being read
}

// A crafted text can make the tokenizer look far ahead for each token. Beyond this limit, it recognizes
// only plain words in the rest. An error would let one stored document fail all searches.
const minPatience, patiencePerByte = 1 << 20, 32

// stepsPerToken includes the normalization of a token.
const stepsPerToken = 60

// tokens yields the tokens of a document, except those that are too long for a lexeme.
func tokens(text string, m Meter) iter.Seq[token] {
	return func(yield func(token) bool) {
		z, more := tokenizer{text: text, patience: minPatience + patiencePerByte*len(text)}, true
		emit := func(start, end int, kind tokenKind, compound bool) {
			more = more && m(stepsPerToken) && (end-start > maxLexeme || yield(token{text[start:end], kind, compound}))
		}
		for i := 0; more && i < len(text); {
			z.furthest = i
			e := z.next(i)
			z.patience -= max(z.furthest-e.end, 0)
			emit(i, e.end, e.kind, e.hyphenated || e.path > 0)
			if e.path > 0 {
				emit(i, e.path, host, false)
				emit(e.path, e.end, address, false)
			} else if e.hyphenated {
				e.end = z.parts(i, emit)
			}
			i = e.end
		}
	}
}

// parts emits the parts of a hyphenated word. A hyphen after it is not the sign of a number.
func (z *tokenizer) parts(i int, emit func(start, end int, kind tokenKind, compound bool)) int {
	for e := z.part(i); e.found(); e = z.part(i) {
		emit(i, e.end, e.kind, false)
		if z.at(e.end) != '-' || !isWordRune(z.at(e.end+1)) {
			return e.end
		}
		i = e.end + 1
		emit(e.end, i, blank, false)
	}
	return i
}

const endOfText = -1

func (z *tokenizer) at(i int) rune {
	if i >= len(z.text) {
		return endOfText
	}
	z.furthest = max(z.furthest, i)
	r, _ := utf8.DecodeRuneInString(z.text[i:])
	return r
}

// skip returns the end of the run of characters that satisfy a test.
func (z *tokenizer) skip(i int, test func(rune) bool) int {
	for i < len(z.text) {
		r, size := utf8.DecodeRuneInString(z.text[i:])
		if !test(r) {
			break
		}
		i += size
	}
	z.furthest = max(z.furthest, i)
	return i
}

func (z *tokenizer) next(i int) (e extent) {
	switch c := z.at(i); {
	case z.patience < 0 && IsAlphanumeric(c):
		e = cmp.Or(z.part(i), z.unsigned(i))
	case z.patience < 0:
	case c == '<':
		e = z.tag(i)
	case z.inScript:
	case IsAlphanumeric(c):
		e = z.alphanumeric(i)
	case (c == '-' || c == '+') && isDigit(z.at(i+1)):
		e = z.signed(i)
	case c == '&':
		e = z.entity(i)
	case c == '/', c == '~', c == '.' && isOneOf(z.at(i+1), "./"):
		e = z.file(i)
	}
	if e.found() {
		return e
	}
	_, size := utf8.DecodeRuneInString(z.text[i:])
	return extent{kind: blank, end: z.skip(i+size, func(r rune) bool {
		return r != '<' && (z.inScript || !isOneOf(r, "-+&/") && !IsAlphanumeric(r))
	})}
}

// alphanumeric recognizes the token that begins with a letter or a digit.
func (z *tokenizer) alphanumeric(i int) extent {
	digits := z.skip(i, isDigit)
	if end := z.exponent(digits); digits > i && end > digits {
		return extent{kind: number, end: end}
	}
	if e := z.host(i); e.found() {
		return e
	}
	w := z.part(i)
	if !w.found() {
		w = z.unsigned(i)
		if w.end > digits {
			return w
		}
	}
	if e := z.extended(w); e.found() {
		return e
	}
	return w
}

// extended recognizes a longer token that begins with a word or an integer.
func (z *tokenizer) extended(w extent) extent {
	switch c := z.at(w.end); {
	case c == '-' && w.kind != number:
		return z.hyphenated(w)
	case w.kind == word:
	case c == '@':
		return z.mailbox(w.end)
	case c == '/':
		return z.file(w.end)
	case c == '.' && w.kind != number && isFileRune(z.at(w.end+1)):
		return z.file(w.end + 1)
	case w.kind == asciiWord && strings.HasPrefix(z.text[w.end:], "://"):
		return extent{kind: markup, end: w.end + len("://")}
	}
	return extent{}
}

// part recognizes a word without hyphens.
func (z *tokenizer) part(i int) extent {
	e := extent{kind: word, end: z.skip(i, isWordRune)}
	switch {
	case !IsAlphanumeric(z.at(i)) || z.skip(i, isDigit) == e.end:
		return extent{}
	case z.skip(i, isASCIILetter) == e.end:
		e.kind = asciiWord
	case strings.ContainsFunc(z.text[i:e.end], isDigit):
		e.kind = numberedWord
	}
	return e
}

func (z *tokenizer) hyphenated(w extent) extent {
	for z.at(w.end) == '-' {
		next := z.part(w.end + 1)
		if !next.found() {
			break
		}
		w = extent{kind: max(w.kind, next.kind), end: next.end, hyphenated: true}
	}
	return w
}

// unsigned recognizes a number, or a version such as 1.2.3.
func (z *tokenizer) unsigned(i int) extent {
	end, points := z.skip(i, isDigit), 0
	for ; z.at(end) == '.' && isDigit(z.at(end+1)); points++ {
		end = z.skip(end+1, isDigit)
	}
	if points < 2 {
		end = z.exponent(end)
	}
	return extent{kind: number, end: end}
}

func (z *tokenizer) signed(i int) extent {
	if e := z.unsigned(i + 1); strings.Count(z.text[i:e.end], ".") < 2 {
		return e
	}
	return extent{} // a version has no sign
}

// exponent returns the end of an optional exponent.
func (z *tokenizer) exponent(i int) int {
	digits := i + 1
	if isOneOf(z.at(digits), "+-") {
		digits++
	}
	if isOneOf(z.at(i), "eE") && isDigit(z.at(digits)) {
		return z.skip(digits, isDigit)
	}
	return i
}

func isOneOf(r rune, set string) bool { return strings.ContainsRune(set, r) }

func isDigit(r rune) bool { return '0' <= r && r <= '9' }

func isASCIILetter(r rune) bool { return 'a' <= r|0x20 && r|0x20 <= 'z' }

func isASCIIAlphanumeric(r rune) bool { return isASCIILetter(r) || isDigit(r) }

// IsAlphanumeric reports whether r is a letter or a digit in the locale C.UTF-8.
func IsAlphanumeric(r rune) bool {
	return isASCIIAlphanumeric(r) || r >= utf8.RuneSelf && unicode.In(r, unicode.L, unicode.Nl, unicode.Nd, unicode.Other_Alphabetic)
}

func isWordRune(r rune) bool { return IsAlphanumeric(r) || r >= utf8.RuneSelf && unicode.IsMark(r) }

// isSpace excludes the spaces at which a line must not break.
func isSpace(r rune) bool {
	return unicode.IsSpace(r) && (r < utf8.RuneSelf || !isOneOf(r, "\u0085\u00a0\u2007\u202f"))
}
