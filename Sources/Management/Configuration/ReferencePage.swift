import Platform

/// All settings as a page of Markdown; `docs/reference/configuration.md` is this text.
enum ReferencePage {
    static func text() -> String {
        var text = introduction
        for group in ServerSettings.groups {
            text += "\n## \(group.heading)\n\n| key | default | allowed | what it does |\n"
            text += "|---|---|---|---|\n"
            for setting in group.settings {
                let names = [setting.key] + setting.aliases + setting.otherOptions
                let key = names.map { "`\($0)`" }.joined(separator: ", ")
                let fallback = setting.defaultText.map { "`\($0)`" } ?? ""
                text += "| \(key) | \(fallback) | \(setting.allowed) | \(setting.help) |\n"
            }
        }
        return text + credentials + nodes + values + kafka + limits
    }

    private static let introduction = """
        # Configuration

        Every setting is a key of the file given with `--config`, an environment variable and an
        option: `listen.addr`, `CHRONIK_LISTEN_ADDR` and `--listen-addr` are one. Options win over
        the environment, the environment over the file, the file over the defaults.
        `--set KEY=VALUE` sets any key. The file is TOML, or [Kafka's](#coming-from-kafka)
        `server.properties`. Below the tables: [how values are written](#values),
        [the nodes of a cluster](#nodes-in-the-file) and
        [where S3's credentials come from](#sources-of-credentials).

        `--config-check` prints the settings that would be used and where each comes from; it exits
        with 0, or with 78 and every error found. `--config-reference` prints this page.

        """

    private static let credentials = """

        ## Sources of credentials

        An `s3://` store has one source of credentials, chosen at the start, and never falls back to
        another. The settings may name one. Otherwise it is the first of the upper three rows whose
        variables or files are there. `--config-check` prints the choice, and contacts nothing.

        | source | by settings | without settings | renewed |
        |---|---|---|---|
        | access keys | `object.store.access.key.id` and `object.store.secret.access.key` | `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_SESSION_TOKEN` | by a restart |
        | web identity | `object.store.web.identity.token.file` and `object.store.role.arn` | `AWS_WEB_IDENTITY_TOKEN_FILE`, `AWS_ROLE_ARN`, `AWS_ROLE_SESSION_NAME` | before they expire |
        | profile | `object.store.profile` | `AWS_PROFILE`, else `default` | its keys are read again every minute, and its role before it expires |
        | container | `object.store.credentials.service = "container"` | never | before they expire |
        | instance | `object.store.credentials.service = "instance"` | never | before they expire |

        - Temporary credentials are renewed 15 minutes before they expire, or after half of a shorter
          lifetime. Requests use the old ones meanwhile. Token files are read for each renewal.
        - A profile is in `~/.aws/credentials` or `~/.aws/config` (`AWS_SHARED_CREDENTIALS_FILE`,
          `AWS_CONFIG_FILE`), and has keys or a `role_arn`. The role is assumed with
          `web_identity_token_file`, with `source_profile`, or with a `credential_source` of `Environment`,
          `EcsContainer` or `Ec2InstanceMetadata`. SSO, `credential_process` and a role's `mfa_serial` are errors.
        - A container's service is at `AWS_CONTAINER_CREDENTIALS_RELATIVE_URI` or
          `AWS_CONTAINER_CREDENTIALS_FULL_URI`, and is sent the token of
          `AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE` or `AWS_CONTAINER_AUTHORIZATION_TOKEN`. Without
          https it must be on loopback or at an address of ECS or EKS.
        - An instance's service is at `AWS_EC2_METADATA_SERVICE_ENDPOINT` or `169.254.169.254`, and
          must speak IMDSv2.
        - `https_proxy`, `http_proxy` and `no_proxy` apply to S3 and STS, except on loopback.
          Redirects are never followed.
        - The credentials need `s3:GetObject`, `s3:PutObject` and `s3:DeleteObject` under the prefix,
          and `s3:ListBucket`, without which S3 refuses to say that an object is absent.
        - Keys and tokens are shown nowhere. DescribeConfigs lists their settings as sensitive.

        """

    private static let nodes = """

        ## Nodes in the file

        A `[[nodes]]` table per node replaces `peers`, so that one file serves every node.
        [Guarantees](guarantees.md) explains `metadata.acks` and `min.insync.replicas`.

        | key of a node | what it says |
        |---|---|
        | `id` | Its id, \(ClusterPeer.ids.lowerBound) or more. |
        | `kafka_addr` | Where it accepts Kafka clients, and where they reach it. |
        | `raft_addr` | Where it accepts other nodes, and where they reach it. |
        | `advertised_kafka_addr` | Where clients reach it, when that is another address. |
        | `advertised_raft_addr` | Where nodes reach it, when that is another address. |
        | `rack` | Its rack. |

        A node's own `listen.addr`, `advertised.addr`, `raft.addr`, `advertised.raft.addr` and
        `broker.rack`, where they are set, win over its entry.

        """

    private static let values = """

        ## Values

        | kind | how it is written |
        |---|---|
        | size | `65536`, `64KiB`, `1.5GiB`. `2GiB`, `2Gi` and `2G` are powers of 1024, `2GB` is a power of 1000. |
        | duration | `500ms`, `30s`, `5m`, `1h30m`, `7 days`, `2w`. A bare number counts in the unit that the key ends in; `log.retention.hours = "90m"` is 90 minutes. |
        | path | `~` and `$HOME` at the start are the home directory; any other variable is an error. If the path as written is already in use, it is kept, with a warning. |
        | list | Commas between the items, a TOML array, or the option repeated. |

        Letter case does not matter in units, booleans and choices, and `WARN` is `warning`. White
        space and one pair of quotes around a value are removed. An empty variable is not set. Every
        alias of a key is a variable and an option too: `CHRONIK_BROKER_ID`, `--log-dirs`.

        """

    private static let kafka = """

        ## Coming from Kafka

        A file whose name ends in `.properties` is read with Java's syntax. `KAFKA_*` variables,
        also spelled `KAFKA_CFG_*`, follow the same rules when `kafka.env.enable` is true; otherwise a
        warning names each with its `CHRONIK_*` spelling. What neither sets has the default of this
        page, not Kafka's. [Reusing Kafka's configuration](../start/kafka-configuration.md) covers the images' conventions.

        | what Kafka's configuration has | what happens |
        |---|---|
        | a key of this page | It is used. Of repeated keys the last counts. |
        | any other key | It is ignored, and one warning names all such keys. Their values are never printed. |
        | several `listeners` | [All are served](../operate/listeners.md), except those of the controller. |
        | a custom class in `authorizer.class.name`, a policy class; in a cluster, a controller's listener or `security.inter.broker.protocol` with SSL or SASL that the Raft port matches neither with [TLS](../operate/transports.md#tls) nor with [a password](../start/kafka-configuration.md#the-nodes-password) | An error: the broker would be open without it. |
        | a key that asks for [another protection](../operate/protections.md#keys-of-kafka) that the node would not give | An error on a new node if data or a login is at stake, else a warning. One that has data starts, and the health names the key. |
        | other `ssl.*`, `sasl.*` and ACL keys | An error if a listener uses SSL or SASL, and the key may protect something in Kafka or resembles a setting. Else they are ignored, with a warning of their own. |
        | `controller.quorum.voters` | Voters that are brokers too [form a cluster](../start/kafka-configuration.md#clusters). Otherwise it is ignored. |
        | several `log.dirs` | An error. Stripe the disks into one volume, or run one node per disk with the host as its `broker.rack`. |
        | `default.replication.factor` or `min.insync.replicas` on a standalone node | 1 is accepted, more is an error. |

        """

    private static let limits = """

        ## Limits of a file

        A file has at most \(ByteSize.text(TextFile.maxBytes)) and \(ConfigurationFile.maxEntries) values. A key has at most \(ConfigurationFile.maxKeyBytes) bytes, the names
        of its tables included. Dotted keys, arrays and inline tables nest at most \(ConfigurationFile.maxDepth) deep.
        The encoding is UTF-8, or UTF-16 with a byte order mark; a properties file may be ISO 8859-1.

        """
}
