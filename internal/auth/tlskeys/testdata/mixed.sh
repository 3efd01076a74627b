#!/usr/bin/env bash
# Makes stores with the key of keytool.p12, a second key for CN=second, and a trusted certificate: as keytool encrypts
# them today, with triple DES, and as Java 8 did (RC2 for the certificates).
set -euo pipefail
cd "$(dirname "$0")"
cp keytool.p12 mixed.p12
keytool -genkeypair -alias second -keyalg RSA -keysize 2048 -dname CN=second -ext san=dns:second -validity 36500 -keystore mixed.p12 -storepass store-secret
keytool -importcert -alias ca -file ca.pem -keystore mixed.p12 -storepass store-secret -noprompt
rm -f mixed-old.p12
keytool -J-Dkeystore.pkcs12.{cert,key}ProtectionAlgorithm=PBEWithSHA1AndDESede -importkeystore -srckeystore mixed.p12 -srcstorepass store-secret -destkeystore mixed-old.p12 -deststoretype PKCS12 -deststorepass store-secret -noprompt
rm -f mixed-java8.p12 nokeys.p12
keytool -J-Dkeystore.pkcs12.legacy -importkeystore -srckeystore mixed.p12 -srcstorepass store-secret -destkeystore mixed-java8.p12 -deststoretype PKCS12 -deststorepass store-secret -noprompt
# A store whose certificate isn't marked as trusted.
openssl pkcs12 -export -nokeys -in ca.pem -out nokeys.p12 -passout pass:store-secret
