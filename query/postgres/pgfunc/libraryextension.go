package pgfunc

import (
	"sync"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/session/setting"
)

// extensionSignatures has the functions and operators of each extension.
var extensionSignatures = map[string]func(setting.Search) overloadSet{
	"pgcrypto": cryptoSignatures, "uuid-ossp": uuidSignatures, "pg_trgm": trigramSignatures, "unaccent": unaccentSignatures,
}

var extensionsByFunction = sync.OnceValue(func() map[string]string {
	all := map[string]string{}
	for extension, signatures := range extensionSignatures {
		for name := range new(signatures(setting.Search{})).byName() {
			all[name] = extension
		}
	}
	all["gen_random_uuid"], all["set_limit"] = "pgcrypto", "pg_trgm" // these are always available
	return all
})

// ExtensionOf returns the extension that has a function or an operator, or "".
func ExtensionOf(name string) string { return extensionsByFunction()[name] }

// OfExtension returns the overloads of a name that ExtensionOf knows.
func OfExtension(name string, s setting.Search) []Signature {
	return new(extensionSignatures[ExtensionOf(name)](s)).byName()[name]
}

func cryptoSignatures(setting.Search) (o overloadSet) {
	encrypt := spelled("pg_pgp_sym_encrypt($1, $2, $3, pg_gen_random_uuid())", "''")
	o.template("digest", "text bytea", "(T, text) bytea", "pg_$n($*)")
	o.template("hmac", "text bytea", "(T, T, text) bytea", "pg_$n($*)")
	o.template("crypt", "", "(text, text) text", "pg_$n($*)")
	o.scalar("gen_salt", "", "(text, int4?) text", spelled("pg_$n($1, $2, pg_gen_random_uuid())", "0"))
	o.template("gen_random_bytes", "", "(int4) bytea", "pg_$n($1, pg_gen_random_uuid(), pg_gen_random_uuid())")
	o.template("encrypt decrypt", "bytea", "(T, T, text) T", "pg_$n($*)")
	o.template("encrypt_iv", "bytea", "(T, T, T, text) T", "pg_encrypt($1, $2, $4, $3)")
	o.template("decrypt_iv", "bytea", "(T, T, T, text) T", "pg_decrypt($1, $2, $4, $3)")
	o.template("armor", "", "(bytea) text", "pg_$n($1)")
	o.template("dearmor", "", "(text) bytea", "pg_$n($1)")
	o.scalar("pgp_sym_encrypt", "", "(text, text, text?) bytea", encrypt)
	o.scalar("pgp_sym_encrypt_bytea", "", "(bytea, text, text?) bytea", encrypt)
	o.template("pgp_sym_decrypt", "", "(bytea, text, text?) text", "pg_$n($*)")
	o.template("pgp_sym_decrypt_bytea", "", "(bytea, text, text?) bytea", "pg_$n($*)")
	return o
}

func unaccentSignatures(setting.Search) (o overloadSet) {
	o.template("unaccent", "", "(text) text", "pg_$n($1)")
	o.template("unaccent", "", "(regdictionary, text) text", "pg_$n($*)")
	return o
}

func uuidSignatures(setting.Search) (o overloadSet) {
	o.template("uuid_generate_v1 uuid_generate_v1mc", "", "() uuid", "pg_$n(now(), pg_gen_random_uuid())")
	o.template("uuid_generate_v3 uuid_generate_v5", "", "(uuid, text) uuid", "pg_$n($*)")
	o.template("uuid_generate_v4", "", "() uuid", "pg_gen_random_uuid()")
	for name, u := range map[string]uuid.UUID{
		"nil": uuid.Nil, "ns_dns": uuid.NameSpaceDNS, "ns_url": uuid.NameSpaceURL, "ns_oid": uuid.NameSpaceOID, "ns_x500": uuid.NameSpaceX500,
	} {
		o.template("uuid_"+name, "", "() uuid", "CAST('"+u.String()+"' AS UUID)")
	}
	return o
}

func trigramSignatures(s setting.Search) (o overloadSet) {
	operators := func(test, distance, similarity string, threshold int) {
		o.template(distance, "", "(text, text) float4", "(CAST(1 AS REAL) - "+similarity+")")
		o.emit(test, "", "(text, text) bool", func(c Call) Expr {
			least := sqltree.String.With(s.Value(threshold))
			return Expr{Node: sqltree.Fill("(CAST("+similarity+" AS DOUBLE) >= CAST($3 AS DOUBLE))", c.Args[0].Node, c.Args[1].Node, least)}
		})
	}
	operators("%", "<->", "pg_similarity($1, $2)", setting.SimilarityThreshold)
	operators("<%", "<<->", "pg_word_similarity($1, $2)", setting.WordThreshold)
	operators("%>", "<->>", "pg_word_similarity($2, $1)", setting.WordThreshold)
	operators("<<%", "<<<->", "pg_strict_word_similarity($1, $2)", setting.StrictWordThreshold)
	operators("%>>", "<->>>", "pg_strict_word_similarity($2, $1)", setting.StrictWordThreshold)
	o.template("similarity word_similarity strict_word_similarity", "", "(text, text) float4", "pg_$n($*)")
	o.template("show_trgm", "", "(text) _text", "CAST(pg_$n($1) AS TEXT[])")
	o.emit("show_limit", "", "() float4", func(Call) Expr {
		return castAs(sqltree.String.With(s.Value(setting.SimilarityThreshold)), pgvalue.Builtin(pgvalue.Float4))
	})
	return o
}
