// Package console tests the console of the built broker: its calls with real clients beside them, and its page in
// Chromium, driven by the scripts in this directory.
//
// KBROKER_CHROMIUM=PATH   the browser; by default the one on the PATH, which is installed if there is none
// KBROKER_PICTURES=DIR    keeps the documentation's pictures in DIR; with KBROKER_PICTURES_ALL=1, one of every view
// KBROKER_WALK=REGEXP     runs only the walks with such a name    KBROKER_FIRST_VIEWS=N   the walk manyTopics measures
// an empty page, a first visit and a visit again, N times each
//
// KBROKER_PATIENCE_MILLIS=N   how long a walk waits for anything; by default a minute
package console
