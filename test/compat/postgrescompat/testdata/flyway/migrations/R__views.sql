CREATE OR REPLACE VIEW sent AS SELECT amount, edits FROM invoices WHERE stage = 'sent';
