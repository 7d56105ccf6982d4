package pgeval

import (
	"crypto/md5"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

func byteaFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_bytea_substr(BLOB, INTEGER, INTEGER?) BLOB", substring),
		define("pg_bytea_overlay(BLOB, BLOB, INTEGER, INTEGER?) BLOB", overlay),
		define("pg_bytea_length(BLOB) INTEGER", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) { return intResult(len(v[0].Str())) }),
		define("pg_bytea_position(BLOB, BLOB) INTEGER", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return intResult(strings.Index(v[0].Str(), v[1].Str()) + 1)
		}),
		define("pg_encode(BLOB, TEXT) TEXT", encodeBytes),
		define("pg_decode(TEXT, TEXT) BLOB", decodeBytes),
		define("pg_convert_to(TEXT, TEXT) BLOB", recode(datum.Blob)),
		define("pg_convert_from(BLOB, TEXT) TEXT", recode(datum.Text)),
		define("pg_md5(BLOB) BLOB", digest(func(s []byte) []byte { return new(md5.Sum(s))[:] })),
		define("pg_sha224(BLOB) BLOB", digest(func(s []byte) []byte { return new(sha256.Sum224(s))[:] })),
		define("pg_sha256(BLOB) BLOB", digest(func(s []byte) []byte { return new(sha256.Sum256(s))[:] })),
		define("pg_sha384(BLOB) BLOB", digest(func(s []byte) []byte { return new(sha512.Sum384(s))[:] })),
		define("pg_sha512(BLOB) BLOB", digest(func(s []byte) []byte { return new(sha512.Sum512(s))[:] })),
	}
}

func digest(sum func([]byte) []byte) builtin.Evaluator {
	return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		return datum.BlobOf(sum([]byte(v[0].Str()))), nil
	}
}

func recode(to datum.Kind) builtin.Evaluator {
	return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		encoding, _, err := pgvalue.FindEncoding(v[1].Str())
		if err != nil {
			return datum.Value{}, err
		}
		if to == datum.Text {
			return pgvalue.Style{Encoding: encoding}.ParseEncoded([]byte(v[0].Str()), pgvalue.Builtin(pgvalue.Text))
		}
		out, err := encoding.Encode([]byte(v[0].Str()), 0)
		return datum.BlobOf(out), err
	}
}

func encodeBytes(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	var out []byte
	switch src := []byte(v[0].Str()); strings.ToLower(v[1].Str()) {
	case "hex":
		out = hex.AppendEncode(out, src)
	case "base64":
		const bytesPerLine = 57
		for line := range slices.Chunk(src, bytesPerLine) {
			if out = base64.StdEncoding.AppendEncode(out, line); len(line) == bytesPerLine {
				out = append(out, '\n')
			}
		}
	case "escape":
		for _, c := range src {
			if c == 0 || c >= utf8.RuneSelf {
				out = append(out, '\\', '0'+c>>6, '0'+c>>3&7, '0'+c&7)
			} else if out = append(out, c); c == '\\' {
				out = append(out, c)
			}
		}
	default:
		return datum.Value{}, invalid("22023", "unrecognized encoding: %.40q", v[1].Str())
	}
	return datum.TextOf(string(out)), nil
}

func decodeBytes(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	s, bytea := v[0].Str(), pgvalue.Builtin(pgvalue.Bytea)
	switch strings.ToLower(v[1].Str()) {
	case "hex":
		return pgvalue.ParseText(`\x`+s, bytea, time.UTC)
	case "base64":
		out, err := base64.StdEncoding.DecodeString(strings.ReplaceAll(strings.ReplaceAll(s, " ", ""), "\t", ""))
		if err != nil {
			return datum.Value{}, invalid("22023", "invalid base64 sequence")
		}
		return datum.BlobOf(out), nil
	case "escape":
		if strings.HasPrefix(s, `\x`) {
			return datum.Value{}, invalid("22P02", "invalid input syntax for type bytea")
		}
		return pgvalue.ParseText(s, bytea, time.UTC)
	}
	return datum.Value{}, invalid("22023", "unrecognized encoding: %.40q", v[1].Str())
}

func byteaBitFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_get_byte(BLOB, INTEGER) INTEGER", accessBits(8)),
		define("pg_set_byte(BLOB, INTEGER, INTEGER) BLOB", accessBits(8)),
		define("pg_get_bit(BLOB, BIGINT) INTEGER", accessBits(1)),
		define("pg_set_bit(BLOB, BIGINT, INTEGER) BLOB", accessBits(1)),
	}
}

// accessBits reads the group of width bits at an index, or replaces it with a third argument.
func accessBits(width int64) builtin.Evaluator {
	return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		s, i := v[0].Str(), v[1].Int()
		if count := int64(len(s)) * 8 / width; i < 0 || i >= count {
			return datum.Value{}, invalid("2202E", "index %d out of valid range, 0..%d", i, count-1)
		}
		at, shift, mask := i*width/8, i*width%8, byte(0xFF)>>(8-width)
		if len(v) == 2 {
			return intResult(int(s[at] >> shift & mask))
		}
		if width == 1 && v[2].Int()&^1 != 0 {
			return datum.Value{}, invalid("22023", "new bit must be 0 or 1")
		}
		out := []byte(s)
		out[at] = out[at]&^(mask<<shift) | byte(v[2].Int())<<shift
		return datum.BlobOf(out), nil
	}
}
