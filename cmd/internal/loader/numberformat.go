package loader

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// numberFormat is what a style makes of a number.
type numberFormat uint8

const (
	formatNumber numberFormat = iota
	formatDate
	formatTime
	formatDuration
	formatCode    // with leading zeros: an integer is loaded as the text that Excel shows
	formatUnknown // a word that is no format
)

// section is the part of a number format that applies to some values.
type section struct {
	format    numberFormat
	condition string // a comparison with bound; "": the place of the section decides
	bound     float64
	mask      []string // of a code: placeholders for digits, and texts behind a quotation mark
}

// formatOf returns the section of a cell's format that applies to the value n.
func (s *sheet) formatOf(address string, n float64) (section, error) {
	id, err := s.book.GetCellStyle(s.name, address)
	if err != nil || id == 0 {
		return section{}, err
	}
	if s.formats[id] == nil {
		style, err := s.book.GetStyle(id)
		if err != nil {
			return section{}, err
		}
		if s.formats[id] = []section{{format: builtInFormat(style.NumFmt)}}; style.CustomNumFmt != nil {
			s.formats[id] = parseFormat(*style.CustomNumFmt)
		}
	}
	return sectionFor(s.formats[id], n), nil
}

// sectionFor returns the first section whose condition n fulfils. Without conditions the sections
// are for positive numbers, negative numbers and zero.
func sectionFor(sections []section, n float64) section {
	if !slices.ContainsFunc(sections, func(s section) bool { return s.condition != "" }) {
		if n < 0 && len(sections) > 1 {
			return sections[1]
		}
		return sections[0] // zero is often shown as a dash, but is of the same kind as the others
	}
	for _, s := range sections {
		if s.condition == "" || n < s.bound && strings.Contains(s.condition, "<") ||
			n == s.bound && strings.Contains(s.condition, "=") || n > s.bound && strings.Contains(s.condition, ">") {
			return s
		}
	}
	return section{}
}

// builtInFormat classifies the formats of ECMA-376, part 1, section 18.8.30.
func builtInFormat(id int) numberFormat {
	switch {
	case id == 46, id == 79:
		return formatDuration
	case id >= 18 && id <= 21, slices.Contains([]int{32, 33, 45, 47, 75, 76, 78, 80}, id):
		return formatTime
	case id >= 14 && id <= 22, id >= 27 && id <= 36, id >= 50 && id <= 58, id >= 71 && id <= 81:
		return formatDate
	}
	return formatNumber
}

var (
	formatToken    = regexp.MustCompile(`(?is)"[^"]*"|\[[^\]]*\]|[\\_*].|general|.`)
	comparison     = regexp.MustCompile(`^\[([<=>]+) *([-+.0-9]+)\]$`)
	elapsed        = regexp.MustCompile(`^\[(h+|m+|s+)\]$`)
	secondFraction = regexp.MustCompile(`s[.,]0+`)
	surelyDate     = regexp.MustCompile(`yy|dd|mmm|hh|h:|:mm|m:s|[dm][-/.][dm]`)
	otherLetters   = regexp.MustCompile(`[cfijklnoqruvwx%]`)
	codeDigits     = regexp.MustCompile(`^[-() +]*0[-() ]*[0#][-0#() ]*$`)
)

// parseFormat returns the sections of a custom format, without the one for texts.
func parseFormat(code string) []section {
	var sections []section
	tokens := formatToken.FindAllString(code, -1)
	for len(sections) == 0 || len(tokens) > 0 && len(sections) < 3 {
		end := slices.Index(tokens, ";")
		if end < 0 {
			end = len(tokens)
		}
		if len(sections) == 0 || !slices.Contains(tokens[:end], "@") {
			sections = append(sections, parseSection(tokens[:end]))
		}
		tokens = tokens[min(end+1, len(tokens)):]
	}
	return sections
}

func parseSection(tokens []string) (s section) {
	bare := "" // without texts and brackets
	for _, t := range tokens {
		lower := strings.ToLower(t)
		switch m := comparison.FindStringSubmatch(t); {
		case m != nil:
			s.condition = m[1]
			s.bound, _ = strconv.ParseFloat(m[2], 64)
		case elapsed.MatchString(lower):
			s.format = formatDuration
		case t[0] == '"' || t[0] == '\\':
			s.mask = append(s.mask, `"`+strings.TrimSuffix(t[1:], `"`))
		case lower == "general":
			bare += "#"
		case !strings.ContainsRune("[_*", rune(t[0])):
			bare, s.mask = bare+lower, append(s.mask, t)
		}
	}
	bare = secondFraction.ReplaceAllString(bare, "s")
	switch hasDigits := strings.ContainsAny(bare, "0#?"); {
	case s.format == formatDuration:
	case codeDigits.MatchString(bare), hasDigits && strings.Trim(bare, "0#") == "" && s.mask != nil && strings.HasPrefix(s.mask[0], `"0`):
		s.format = formatCode
	case hasDigits && !surelyDate.MatchString(bare): // letters beside digits are a unit or a currency
	case otherLetters.MatchString(bare) && !surelyDate.MatchString(bare):
		s.format = formatUnknown
	case strings.ContainsAny(bare, "yd"), strings.Contains(bare, "mmm"):
		s.format = formatDate
	case strings.ContainsAny(bare, "hs"):
		s.format = formatTime
	case strings.Contains(bare, "m"), strings.Contains(bare, "ge"), strings.Contains(bare, "aaa"): // a month, or a Japanese era or weekday
		s.format = formatDate
	case strings.ContainsAny(bare, "abeg"):
		s.format = formatUnknown
	}
	return s
}

// show returns a code as a spreadsheet shows it. Digits fill the placeholders from the right.
func (s *section) show(n int64) string {
	digits, parts := strings.TrimLeft(strconv.FormatInt(n, 10), "0"), slices.Clone(s.mask)
	first := slices.IndexFunc(parts, func(p string) bool { return p == "0" || p == "#" })
	for i, part := range slices.Backward(s.mask) {
		switch {
		case part != "0" && part != "#":
			parts[i] = strings.TrimPrefix(part, `"`)
		case digits != "" && i == first:
			parts[i] = digits
		case digits != "":
			parts[i], digits = digits[len(digits)-1:], digits[:len(digits)-1]
		case part == "#":
			parts[i] = ""
		}
	}
	return strings.TrimSpace(strings.Join(parts, ""))
}

// isOtherNumber reports whether a text reads as a number that is not n.
func isOtherNumber(text string, n float64) bool {
	shown, err := strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64)
	return err == nil && shown != n
}
