// Package execrun connects "kbroker exec" with the "kbroker for-tests" processes that test packages start below it.
//
// Tests reset their broker, so two of them can't share one, and the flags of a running broker can't be changed. But a
// service that reads its address from the environment only knows the run's broker. So the Run lends that broker to one
// Member at a time, if it has the flags that the member wants. Each other member starts a broker of its own, which
// inherits the run's flags. The Run collects the Findings of all these brokers.
//
// A member finds the run through an environment variable, which holds a loopback address and a secret. It keeps one
// connection, which carries three JSON values: its request, the Grant, and its findings. The loan ends when the
// connection closes, so it also ends if the member is killed.
package execrun
