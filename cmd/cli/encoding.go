package cli

import (
	"fmt"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// checkTextFlags refuses names and values that are not UTF-8. File names may be any bytes.
func checkTextFlags(cmd *cobra.Command, _ []string) error {
	for _, name := range []string{"param", "namespace", "name", "table", "key", "rejects", "user"} {
		if f := cmd.Flags().Lookup(name); f != nil {
			if err := checkUTF8("--"+name, f.Value.String()); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkUTF8 refuses texts whose invalid bytes JSON would replace. It does not quote them, since
// they may be passwords.
func checkUTF8(what string, texts ...string) error {
	for _, text := range texts {
		if !utf8.ValidString(text) {
			return fmt.Errorf("%s is not valid UTF-8: convert it from its encoding, such as windows-1252", what)
		}
	}
	return nil
}
