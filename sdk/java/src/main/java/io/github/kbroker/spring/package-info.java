/** Gives Spring's test contexts the broker's address. Each class is loaded only if its Spring module is present. */
package io.github.kbroker.spring;
