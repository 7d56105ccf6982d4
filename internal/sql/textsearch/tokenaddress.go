package textsearch

import "strings"

// host recognizes a host, a URL or a mailbox. The last label of a host has at least two letters, and
// nothing else.
func (z *tokenizer) host(i int) (e extent) {
	end := z.skip(i, isASCIIAlphanumeric)
	if end == i || i < z.noHosts || z.at(end) == '@' { // see extended
		return e
	}
	for isOneOf(z.at(end), ".-_") && isASCIIAlphanumeric(z.at(end+1)) {
		label := end + 1
		end = z.skip(label, isASCIIAlphanumeric)
		if z.text[label-1] == '.' && end-label > 1 && z.skip(label, isASCIILetter) == end {
			e = extent{kind: host, end: end}
		}
	}
	if mailbox := z.mailbox(end); mailbox.found() {
		return mailbox
	}
	if e.end != end {
		if z.domains == 0 {
			z.noHosts = end
		}
		return e
	}
	if z.at(end) == ':' && isDigit(z.at(end+1)) {
		e.end = z.skip(end+1, isDigit)
	}
	if z.domains == 0 && z.at(e.end) == '/' && isURLRune(z.at(e.end+1)) {
		return extent{kind: address, path: e.end, end: z.skip(e.end, isURLRune)}
	}
	return e
}

func isURLRune(r rune) bool { return ' ' < r && r <= '~' && !isOneOf(r, "\"<>\\^`{|}") }

// maxDomains limits the recursion for a text such as a@b@c@d.
const maxDomains = 100

// mailbox recognizes an @ that is followed by a host.
func (z *tokenizer) mailbox(i int) extent {
	if z.at(i) != '@' || !isASCIIAlphanumeric(z.at(i+1)) || z.domains == maxDomains {
		return extent{}
	}
	z.domains++
	e := z.alphanumeric(i + 1)
	z.domains--
	if e.kind != host {
		return extent{}
	}
	return extent{kind: address, end: e.end}
}

func isFileRune(r rune) bool { return isASCIIAlphanumeric(r) || r == '_' }

// file recognizes the longest path that ends with a name or with two periods.
func (z *tokenizer) file(i int) (e extent) {
	if z.at(i) == '/' {
		i++
	}
	for ; ; i++ {
		start := i
		if isOneOf(z.at(i), ".~") {
			i++
		}
		if isFileRune(z.at(i)) {
			i = z.fileName(i)
			e = extent{kind: address, end: i}
		} else if c := z.at(i + 1); strings.HasPrefix(z.text[start:], "..") && (c == endOfText || c == '/' || isSpace(c)) {
			i++
			e = extent{kind: address, end: i}
		}
		if i == start || z.at(i) != '/' {
			return e
		}
	}
}

func (z *tokenizer) fileName(i int) int {
	for c := z.at(i); isFileRune(c) || c == '-' || c == '.' && isFileRune(z.at(i+1)); c = z.at(i) {
		i++
	}
	return i
}
