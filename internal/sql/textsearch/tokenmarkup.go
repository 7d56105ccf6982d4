package textsearch

import "strings"

func beginsName(r rune) bool { return isASCIILetter(r) || r == ':' || r == '_' }

func isNameRune(r rune) bool { return IsAlphanumeric(r) || isOneOf(r, ":_.-") }

// entity recognizes &name;, &#10; and &#xA;.
func (z *tokenizer) entity(i int) extent {
	start, test := i+1, isNameRune
	switch {
	case beginsName(z.at(start)):
	case z.at(start) != '#':
		return extent{}
	case isOneOf(z.at(i+2), "xX"):
		start, test = i+3, func(r rune) bool { return isDigit(r) || isOneOf(r, "abcdefABCDEF") }
	default:
		start, test = i+2, isDigit
	}
	if end := z.skip(start, test); end > start && z.at(end) == ';' {
		return extent{kind: markup, end: end + 1}
	}
	return extent{}
}

// tag recognizes a tag, a declaration or a comment of XML.
func (z *tokenizer) tag(i int) extent {
	switch first, second := z.at(i+1), z.at(i+2); {
	case strings.HasPrefix(z.text[i:], "<!--"):
		if _, rest, ok := strings.Cut(z.text[i+len("<!--"):], "-->"); ok {
			return extent{kind: tag, end: len(z.text) - len(rest)}
		}
		z.furthest = len(z.text)
	case first == '!' && isOneOf(second, "dD"), first == '?' && second == 'x':
		return z.attributes(i + 2)
	case beginsName(first), first == '/' && isASCIILetter(second):
		return z.element(i)
	}
	return extent{}
}

func (z *tokenizer) element(i int) extent {
	end := z.skip(i+2, isNameRune)
	if strings.HasPrefix(z.text[end:], "/>") {
		return extent{kind: tag, end: end + len("/>")}
	}
	if c := z.at(end); c != '>' && !isSpace(c) {
		return extent{}
	}
	if name, closes := strings.CutPrefix(strings.ToLower(z.text[i+1:end]), "/"); name == "script" || name == "style" {
		z.inScript = !closes
	}
	return z.attributes(end)
}

// attributes recognizes the rest of a tag.
func (z *tokenizer) attributes(i int) extent {
	for ; ; i++ {
		i = z.skip(i, func(r rune) bool { return isASCIIAlphanumeric(r) || isOneOf(r, "=-_#/:.&?%~") || isSpace(r) })
		quote := z.at(i)
		if quote == '>' {
			return extent{kind: tag, end: i + 1}
		} else if quote != '"' && quote != '\'' {
			return extent{}
		}
		for i++; z.at(i) != quote; i++ {
			if z.at(i) == endOfText {
				return extent{}
			} else if z.at(i) == '\\' {
				i++
			}
		}
	}
}
