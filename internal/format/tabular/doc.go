// Package tabular reads rows from common file formats. Regardless of the format, it returns each
// row as the text of a JSON object, which is the form that the rest of Kalam accepts.
package tabular
