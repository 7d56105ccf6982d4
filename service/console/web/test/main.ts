// The tests run in this order and share one server. Those that change the sample data come later.
import './world';
import './text';
import './cells';
import './pages';
import './session';
import './editor';
import './tables';
import './userrows';
import './streaming';
import './access';
import './locks';
import './statements';
import './routines';
import './large';
