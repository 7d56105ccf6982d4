CREATE FUNCTION count_edit() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.edits := OLD.edits + 1;
  RETURN NEW;
END $$;
CREATE TRIGGER count_edit BEFORE UPDATE ON invoices FOR EACH ROW EXECUTE FUNCTION count_edit();
CREATE PROCEDURE send(invoice int) LANGUAGE sql AS $$ UPDATE invoices SET stage = 'sent' WHERE id = invoice $$;
CALL send(2);
