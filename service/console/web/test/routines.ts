import { scenario } from './tab';
import { sql } from './world';

scenario('a function shows its definition, and a schedule its runs', {}, async (tab) => {
  await sql("CREATE FUNCTION share_of(n int) RETURNS int LANGUAGE sql AS 'SELECT 4200 / n'");
  await sql("SELECT cron.schedule('sharing', '1 second', 'SELECT share_of(0)')");
  await tab.go('/routines');
  await tab.row('function').locator('summary').click();
  await tab.see(/4200/);
  await tab.see(/division by zero/);
  await tab.click('Pause', tab.row('sharing'));
  await tab.submit('Pause');
  await tab.see('Resume');
  await tab.audit('routines');
});
