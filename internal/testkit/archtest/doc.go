// Package archtest tests the import layers: a package may import only packages in its own top-level
// directory and in the layers below it.
package archtest
