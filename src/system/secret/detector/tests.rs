use base64::engine::general_purpose::STANDARD;

use super::*;

#[test]
fn finds_secrets_in_all_formats() {
    let login = STANDARD.encode("operator:canary");
    let json = STANDARD.encode(r#"{"users": [{"password": "canary"}]}"#);
    for text in [
        "default_pass = canary",
        "default_pass=canary",
        "ssl_options.password = /canary",
        "management.oauth_client_secret = canary",
        "cluster_formation.consul.acl_token = canary",
        "cluster_formation.aws.secret_key = canary",
        "default_users.shop.password = \"canary\"",
        "default_pass = ,canary",
        "default_pass = none canary",
        "[{rabbit, [{default_pass, <<\"canary\">>}]}].",
        "[{rabbit, [\n  {default_pass,\n    <<\"canary\">>}\n]}].",
        "{rabbitmq_auth_backend_ldap, [{dn_lookup_bind, {\"CN=reader\", \"canary\"}}]}",
        "{other_bind,\n {\"CN=reader\",\n \"canary\"}}",
        "#{client_secret => <<\"canary\">>}",
        "{\"users\":[{\"name\":\"shop\",\"password_hash\":\"canary\"}]}",
        "{\\\"password\\\": \\\"canary\\\"}",
        "{\"password\":\n  \"canary\"}",
        "password: canary",
        "password: |\n  canary",
        "<password>canary</password>",
        "machine host login shop password canary",
        "amqp://shop:canary@host:5672/%2f",
        "\"amqp://shop:S3cr3t Pw#@host\" not a valid URI",
        "see amqps://shop:can/ary@host",
        "redis://:canary@host",
        "https://0123456789abcdef0123@host/hook",
        "https://host/hook?access_token=canary",
        "-----BEGIN RSA PRIVATE KEY-----\ncanary\n",
        "-----BEGIN PGP MESSAGE-----\ncanary\n",
        "--password=canary",
        "run --pass canary --verbose",
        "run --api-key 'canary'",
        "+S 2:2 -setcookie canary",
        "rabbitmqctl add_user shop canary",
        "rabbitmqctl change_password shop 'canary'",
        "curl -u shop:canary http://host",
        "rabbitmqadmin -u shop -p canary list queues",
        "export PGPASSWORD=canary; start",
        "Authorization: Bearer canary",
        "- name: DB_PASSWORD\n  value: canary",
        "[{\"name\": \"DB_PASSWORD\", \"value\": \"canary\"}]",
        "Endpoint=sb://host/;SharedAccessKey=canary",
        "{<<\"password\">>, <<\"canary\">>}",
        "client-key-data: canary",
        "ghp_0123456789abcdefghij",
        login.as_str(),
        json.as_str(),
        &format!("Basic {login}"),
    ] {
        assert!(contains_secret(text), "{text}");
    }
}

#[test]
fn finds_unusual_forms_of_secrets() {
    for text in [
        "DSN=shop:canary@tcp(host:3306)/db",
        "\"amqp:\\/\\/shop:canary@host\"",
        "LDAP_PASSWORD=none;canary",
        "LDAP_PASSWORD=''canary",
        "LDAP_PASSWORD=canary.pem",
        "LDAP_PASSWORD=$(PREFIX)&canary",
        "LDAP_PASSWORD=$(PREFIX)canary==",
        "ssl_options.password = []canary",
        "HSM_PIN=canary",
        "-ssl_dist_opt server_certfile /certs/tls.crt server_password canary",
        "apiVersion: v1\nkind: Secret\nstringData: {orders: canary}",
        "TLS_PSK: canary",
        "curl -ushop:canary http://host",
        "curl --user=shop:canary http://host",
        "mysql -uroot -pcanary",
    ] {
        assert!(contains_secret(text), "{text}");
    }
}

/// Erlang allows a comment between any two tokens.
#[test]
fn finds_secrets_after_erlang_comments() {
    for text in [
        "[{rabbit, [{password, % the new one\n <<\"canary\">>}]}].",
        "{password, %s\n \"canary\"}",
        "{password, % undefined\n% none\n \"canary\"}",
        "{password % it's new\n, <<\"canary\">>}",
        "{ % the new one\n password, <<\"canary\">>}",
        "#{client_secret % [\n => <<\"canary\">>}",
        "{dn_lookup_bind, % {\n {\"CN=reader\", % the new one\n \"canary\"}}",
    ] {
        assert!(contains_secret(text), "{text}");
    }
}

#[test]
fn finds_secrets_in_url_parameters() {
    for parameter in [
        "code=canary",
        "clientId=default&code=canary",
        "api-version=2016-10-01&sv=1.0&sig=canary",
        "sr=host&amp;sig=canary",
        "X-Amz-Date=20260101T000000Z&X-Amz-Signature=canary",
        "access_token=canary&ca=/certs/ca.pem",
        "key=canary-0123456789",
        "key=CanaryKey",
        "subscription-key=canary",
        "auth_code=canary",
    ] {
        for text in [
            format!("https://host/hook?{parameter}"),
            format!("url = host:8080/hook?{parameter}#top"),
        ] {
            assert!(contains_secret(&text), "{text}");
        }
    }
    for parameter in [
        "code=404",
        "country_code=Germany",
        "response_type=code&grant_type=authorization_code",
        "routing_key=orders.created&sort_key=created_at",
        "code=$(HOOK_CODE)&version=1",
        "access_token=$(TOKEN)&version=1",
        "heartbeat=30&cacertfile=/certs/ca.pem&auth_mechanism=external",
        "vhost=orders&page=2&key=RUNBOOK-7",
    ] {
        assert!(!contains_secret(&format!("https://host/hook?{parameter}")), "{parameter}");
    }
}

#[test]
fn finds_tokens_in_url_paths() {
    for url in [
        "hooks.example/services/T01/B02/canaryQ7xK2mP9vL4nR8",
        "chat.example/api/webhooks/12/canary-Q7xK2mP9_vL4nR8?wait=true",
        "team.webhook.example/v2/0b1f6c1e-7a52-4c0e-9d3b-5f2a8e4c7d10",
        "api.telegram.example/bot1234:canaryQ7xK2mP9/sendMessage",
        "host:8443/auth/token/canary0123456789/user",
    ] {
        assert!(contains_secret(&format!("curl 'https://{url}'")), "{url}");
    }
    for url in [
        "docs.example/document/d/1Q7xK2mP9vL4nR8sT3wY6/edit",
        "login.example/0b1f6c1e-7a52-4c0e-9d3b-5f2a8e4c7d10/oauth2/token",
        "hooks.example/services/$(ALERT_WEBHOOK_PATH)",
        "host/hooks/restart-after-upgrade-v2",
        "host/password/reset",
        "",
    ] {
        assert!(!contains_secret(&format!("https://{url}")), "{url}");
    }
}

#[test]
fn accepts_text_without_a_secret() {
    for text in [
        "",
        "heartbeat = 60",
        "password_hashing_module = rabbit_password_hashing_sha256",
        "credential_validator.min_length = 12",
        "cluster_formation.k8s.token_path = /run/token",
        "ssl_options.password = $(TLS_PASSWORD)",
        "default_pass = {{ .Values.auth.password }}",
        "ssl_options.keyfile = /certs/tls.key",
        "auth_oauth2.signing_keys.one = /certs/one.pem",
        "ldap.password =\nheartbeat = 60",
        "{default_pass, undefined}",
        "{\"password\": \"\", \"name\": \"shop\"}",
        "{\"secret\": {\"secretName\": \"mq-tls\"}}",
        "secret:\n  secretName: mq-tls",
        "amqp://host:5672/a@b",
        "amqp://host:5672 is on rabbit@mq-0",
        "amqp://$(NAME):$(PASSWORD)@host",
        "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----",
        "export PASS=$(cat /run/secrets/pass)",
        "rabbitmqctl add_user shop \"$PASSWORD\"",
        "- name: PASSWORD\n  valueFrom: {secretKeyRef: {name: a, key: b}}",
        "mkdir -p folder",
        "the password, and the cookie, come from a Secret",
        "rabbit@prodmq-0.prodmq-nodes.rabbitmq.svc.cluster.local",
    ] {
        assert!(!contains_secret(text), "{text}");
    }
}

#[test]
fn distinguishes_secret_keys_from_other_keys() {
    let keys = "password bindPassword default_pass LDAP_PASSWORD DB_PWD apiKey API_KEY \
        AWS_SECRET_ACCESS_KEY rabbitmq-password erlangCookie clientSecret \
        client_secret passphrase tlsPrivateKey acl_token";
    for key in keys.split(' ') {
        assert!(is_secret_name(key), "{key}");
    }
    let keys = "existingSecret existingPasswordSecret secretName secretKeyRef passwordKey \
        secretKey pullSecrets imagePullSecrets token_path PASSWORD_FILE \
        passwordUpdateJob serviceAccountToken bypass publicKey secretProviderClass \
        reloader.example/secret-name key keyfile tokenExpirationSeconds";
    for key in keys.split(' ') {
        assert!(!is_secret_name(key), "{key}");
    }
}
