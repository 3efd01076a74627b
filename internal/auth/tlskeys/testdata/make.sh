#!/usr/bin/env bash
# Makes the stores of this folder with keytool and OpenSSL. They have one key, for CN=broker, signed by CN=authority.
set -euo pipefail
cd "$(dirname "$0")"
rm -f -- *.pem *.jks *.p12
days=36500
openssl ecparam -name prime256v1 -genkey -noout | openssl pkcs8 -topk8 -nocrypt -out ca.key
openssl req -x509 -new -key ca.key -subj /CN=authority -days $days -out ca.pem
openssl ecparam -name prime256v1 -genkey -noout | openssl pkcs8 -topk8 -nocrypt -out key.pem
openssl req -new -key key.pem -subj /CN=broker -out csr.tmp
openssl x509 -req -in csr.tmp -CA ca.pem -CAkey ca.key -days $days -out certificate.pem
openssl pkcs8 -topk8 -in key.pem -passout pass:key-secret -out key-new.pem
openssl pkcs8 -topk8 -in key.pem -passout pass:key-secret -v1 PBE-SHA1-3DES -out key-old.pem
openssl ec -in key.pem -out key-ec.pem 2>/dev/null
openssl pkcs12 -export -inkey key.pem -in certificate.pem -certfile ca.pem -name broker -passout pass:store-secret -out openssl.p12
openssl pkcs12 -export -legacy -inkey key.pem -in certificate.pem -certfile ca.pem -name broker -passout pass:store-secret -out openssl-old.p12
keytool -importkeystore -srckeystore openssl.p12 -srcstorepass store-secret -destkeystore keytool.p12 -deststoretype PKCS12 -deststorepass store-secret -noprompt
keytool -importkeystore -srckeystore openssl.p12 -srcstorepass store-secret -destkeystore keytool.jks -deststoretype JKS -deststorepass store-secret -destkeypass key-secret -srcalias broker -srckeypass store-secret -noprompt
keytool -importcert -alias ca -file ca.pem -keystore trust.p12 -storetype PKCS12 -storepass store-secret -noprompt
keytool -importcert -alias ca -file ca.pem -keystore trust.jks -storetype JKS -storepass store-secret -noprompt
./mixed.sh
rm -f csr.tmp ca.key
