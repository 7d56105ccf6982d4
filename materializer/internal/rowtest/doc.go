// Package rowtest provides sample tables and random values for the tests of the materializer and
// its subpackages.
package rowtest
