// Package filterindex finds, among many conditions, those that a row might match. It indexes each
// condition by one of its simple conjuncts (column = constant, IN, <, <=, >, >=, BETWEEN, LIKE
// 'prefix%', starts_with), choosing the conjunct that is expected to be the most selective. A
// lookup can return false positives, so the caller must evaluate each condition that it finds. A
// condition that the lookup does not return cannot match.
package filterindex
