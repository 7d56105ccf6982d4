package pgeval

import (
	"crypto/hmac"
	"crypto/sha3"
	"encoding/binary"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgcrypto"
)

// The random functions of extensions take results of RandomUUID as their last arguments, so that the
// engine needs to know only that one as volatile. A write leaves those with passwords to a query,
// which keeps their arguments out of the log.

func cryptoFunctions() []builtin.Extension {
	return []builtin.Extension{
		define("pg_digest(ANY, TEXT) BLOB", namedDigest),
		secret(define("pg_hmac(ANY, ANY, TEXT) BLOB", namedDigest)),
		define("pg_gen_random_bytes(INTEGER, UUID, UUID) BLOB", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			if n := v[0].Int(); n < 1 || n > 1024 {
				return datum.Value{}, invalid("39000", "Length not in range")
			}
			return datum.BlobOf(randomBytes(int(v[0].Int()), v[1:]...)), nil
		}),
		define("pg_gen_salt(TEXT, INTEGER, UUID) TEXT", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			salt, err := pgcrypto.Salt(v[0].Str(), int(v[1].Int()), randomBytes(pgcrypto.SaltBytes, v[2]))
			return datum.TextOf(salt), err
		}),
		secret(define("pg_crypt(TEXT, TEXT) TEXT", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
			hashed, err := pgcrypto.Crypt(b, v[0].Str(), v[1].Str())
			return datum.TextOf(hashed), err
		})),
		queryOnly(define("pg_pgp_sym_encrypt(ANY, TEXT, TEXT, UUID) BLOB", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			message, err := pgcrypto.Encrypt(v[0].RawString(), v[1].Str(), v[2].Str(), v[0].Kind() == datum.Text)
			return datum.BlobOf(message), err
		})),
		queryOnly(define("pg_pgp_sym_decrypt(BLOB, TEXT, TEXT?) TEXT", decrypt(datum.Text))),
		queryOnly(define("pg_pgp_sym_decrypt_bytea(BLOB, TEXT, TEXT?) BLOB", decrypt(datum.Blob))),
		secret(define("pg_encrypt(BLOB, BLOB, TEXT, BLOB?) BLOB", withCipher((*pgcrypto.Cipher).Encrypt))),
		secret(define("pg_decrypt(BLOB, BLOB, TEXT, BLOB?) BLOB", withCipher((*pgcrypto.Cipher).Decrypt))),
		define("pg_armor(BLOB) TEXT", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return datum.TextOf(pgcrypto.Armor([]byte(v[0].Str()))), nil
		}),
		secret(define("pg_dearmor(TEXT) BLOB", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			data, err := pgcrypto.Dearmor(v[0].Str())
			return datum.BlobOf(data), err
		})),
	}
}

// withCipher takes data, a key, the name of a cipher and an optional initialization vector.
func withCipher(f func(*pgcrypto.Cipher, []byte) ([]byte, error)) builtin.Evaluator {
	return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		c, err := pgcrypto.NewCipher(v[2].Str(), v[1].Str(), optionalText(v, 3, ""))
		if err != nil {
			return datum.Value{}, err
		}
		data, err := f(c, []byte(v[0].Str()))
		return datum.BlobOf(data), err
	}
}

// namedDigest takes data, an optional key and an algorithm.
func namedDigest(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	algorithm, err := pgcrypto.Hash(v[len(v)-1].Str())
	if err != nil {
		return datum.Value{}, err
	}
	h := algorithm()
	if len(v) > 2 {
		h = hmac.New(algorithm, []byte(v[1].RawString()))
	}
	h.Write([]byte(v[0].RawString()))
	return datum.BlobOf(h.Sum(nil)), nil
}

func decrypt(to datum.Kind) builtin.Evaluator {
	return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		data, err := pgcrypto.Decrypt(v[0].Str(), v[1].Str(), optionalText(v, 2, ""), to == datum.Text)
		return datum.StringOf(to, data), err
	}
}

// randomBytes expands some UUIDs, each of which has 122 random bits.
func randomBytes(n int, seeds ...datum.Value) []byte {
	var seed []byte
	for _, v := range seeds {
		u := v.UUIDBytes()
		seed = append(seed, u[:]...)
	}
	return sha3.SumSHAKE256(seed, n)
}

func uuidFunctions() []builtin.Extension {
	named := func(f func(uuid.UUID, []byte) uuid.UUID) builtin.Evaluator {
		return func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return datum.UUIDOf(f(v[0].UUIDBytes(), []byte(v[1].Str()))), nil
		}
	}
	return []builtin.Extension{
		define("pg_uuid_generate_v1(TIMESTAMPTZ, UUID) UUID", timeUUID),
		define("pg_uuid_generate_v1mc(TIMESTAMPTZ, UUID) UUID", timeUUID),
		define("pg_uuid_generate_v3(UUID, TEXT) UUID", named(uuid.NewMD5)),
		define("pg_uuid_generate_v5(UUID, TEXT) UUID", named(uuid.NewSHA1)),
	}
}

// timeUUID returns a UUID of version 1 with a random clock sequence and node (RFC 9562, section 6.10).
func timeUUID(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	const ticksBefore1970, version, multicast = 122_192_928_000_000_000, 1, 1
	u := v[1].UUIDBytes()
	ticks := uint64(10*v[0].Int()) + ticksBefore1970 + uint64(u[0]%10)
	binary.BigEndian.PutUint64(u[:], ticks<<32|ticks>>32&0xFFFF<<16|version<<12|ticks>>48&0xFFF)
	u[10] |= multicast
	return datum.UUIDOf(u), nil
}
