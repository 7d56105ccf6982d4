package jsontext

import "encoding/json"

const hexDigits = "0123456789abcdef"

// AppendString appends text as a JSON string. Bytes that are no UTF-8 stay as they are, so that
// whoever reads the string finds them.
func AppendString(dst, text []byte) []byte {
	dst = append(dst, '"')
	for at := 0; ; at++ {
		end, _ := TextEnd(text, at)
		if dst = append(dst, text[at:end]...); end == len(text) {
			return append(dst, '"')
		}
		switch at = end; text[at] {
		case '"', '\\':
			dst = append(dst, '\\', text[at])
		case '\n':
			dst = append(dst, '\\', 'n')
		default:
			dst = append(dst, '\\', 'u', '0', '0', hexDigits[text[at]>>4], hexDigits[text[at]&15])
		}
	}
}

// Unquote returns the text of a JSON string, or raw itself if it is none.
func Unquote(raw []byte) string {
	var text string
	if err := json.Unmarshal(raw, &text); err != nil {
		return string(raw)
	}
	return text
}
