import Arguments

/// The equivalents here of the commands and flags of rpk, kcat and Kafka's scripts.
enum OtherTools {
    struct Hint {
        /// The command that the hint applies to, with its subcommands; empty for all.
        let scope: [String]
        /// Each is a flag, or the words of a command below the scope.
        let spellings: [[String]]
        /// Backticks in the advice enclose whole commands, or options of the scope.
        let advice: String
    }

    /// `nil` unless the error is about a word of another tool.
    static func explain(_ error: UsageError, in words: [String]) -> CommandError? {
        let command = error.command.split(separator: " ").dropFirst().map(String.init)
        switch error.reason {
        case .unknownCommand(let word, _, _):
            let typed = command + words.drop { $0 != word }.filter { !$0.hasPrefix("-") }
            let matches = hints.flatMap { hint in
                hint.spellings.map { (words: hint.scope + $0, advice: hint.advice) }
            }.filter { $0.words.count > command.count && typed.starts(with: $0.words) }
            return matches.max { $0.words.count < $1.words.count }.map {
                .usage("unknown command \($0.words.joined(separator: " "))", remedy: $0.advice)
            }
        case .unknownOption(let name, _), .incompleteOption(let name, _),
            .misplacedOption(let name, _, _):
            // A value may be attached to a short flag, as in -c5.
            let flag = name.hasPrefix("--") ? name : String(name.prefix(2))
            return advice(on: flag, of: command).map {
                .usage("\(error.command) has no flag \(flag)", remedy: $0)
            }
        case .invalidValue(let name, _, _):
            return advice(on: name, of: command).map { .usage(error.description, remedy: $0) }
        default: return nil
        }
    }

    private static func advice(on flag: String, of command: [String]) -> String? {
        hints.filter { command.starts(with: $0.scope) && $0.spellings.contains([flag]) }
            .max { $0.scope.count < $1.scope.count }?.advice
    }

    /// The hints from the table, which has, per scope, comma-separated spellings and their advice.
    static let hints: [Hint] = table.flatMap { scope, rows in
        rows.map { spellings, advice in
            Hint(
                scope: scope.split(separator: " ").map(String.init),
                spellings: spellings.split(separator: ",").map {
                    $0.split(separator: " ").map(String.init)
                },
                advice: advice
            )
        }
    }

    // swift-format-ignore
    private static let table: KeyValuePairs<String, KeyValuePairs<String, String>> = [
        "": [
            "-C": "use `chronik consume TOPIC`",
            "-P": "use `chronik produce TOPIC`",
            "-G": "use `chronik consume TOPIC --group GROUP`",
            "-L": "use `chronik topic list`, `chronik topic describe TOPIC` or `chronik cluster members`",
            "-Q": "use `chronik topic describe TOPIC`, or `chronik consume TOPIC --since TIME`",
            "-J": "use `--format json`",
            "-X, -F, --config-opt, --consumer.config, --producer.config, --consumer-property, --producer-property":
                "put the connection's properties in a file, and use `--command-config FILE`",
            "--broker-list": "use `--brokers HOST:PORT`",
            "container": "use `chronik dev`",
            "debug": "use `chronik bundle FILE` or `chronik doctor`",
            "profile": "edit ~/.config/chronik/profiles.toml, and use `--profile NAME`",
            "shadow": "use `chronik link list`, `chronik link create NAME` or `chronik link failover NAME`",
            "registry, registry schema": "see `chronik schema --help`",
            "registry subject, registry schema list, registry context": "use `chronik schema subjects`",
            "registry schema create, schema create": "use `chronik schema register SUBJECT FILE`",
            "registry schema get, schema get": "use `chronik schema show SCHEMA`",
            "registry schema check-compatibility, schema check-compatibility":
                "use `chronik schema check SUBJECT FILE`",
            "registry schema delete": "use `chronik schema delete SUBJECT --only VERSION`",
            "registry subject delete": "use `chronik schema delete SUBJECT`",
            "registry compatibility-level, schema compatibility-level": "use `chronik schema level`",
            "registry mode": "use `chronik schema mode`",
            "security": "see `chronik user --help` and `chronik acl --help`",
            "security role": "there are no roles; use `chronik acl grant` for each user",
            "security acl": "use `chronik acl list`, `chronik acl grant` or `chronik acl revoke`",
            "security acl create, acl create": "use `chronik acl grant --principal NAME`",
            "security acl delete, acl delete": "use `chronik acl revoke --principal NAME`",
            "security user, acl user":
                "use `chronik user list`, `chronik user create USER` or `chronik user delete USER`",
            "security user update, user update": "use `chronik user set-password USER`",
        ],
        "cluster": [
            "info, brokers": "use `chronik cluster members`, and `chronik topic list`",
            "brokers decommission": "use `chronik cluster decommission NODE`",
            "brokers recommission": "use `chronik cluster decommission NODE --cancel`",
            "brokers decommission-status, partitions move-status": "use `chronik cluster moves`",
            "config": "use `chronik config get --cluster`, or `chronik config set --cluster KEY=VALUE`",
            "loggers": "use `chronik config get --loggers ID`, or `chronik config set --loggers ID KEY=VALUE`",
            "logdirs": "`chronik cluster usage NODE` and `chronik topic describe TOPIC` show sizes",
            "maintenance":
                "a node transfers its leaderships when it stops; first run `chronik cluster upgrade --can-restart NODE`",
            "partitions": "use `chronik topic describe TOPIC`",
            "partitions balance": "use `chronik cluster rebalance`",
            "partitions move": "use `chronik cluster reassign TOPIC --to NODE,...`",
            "partitions move-cancel": "use `chronik cluster reassign --cancel`",
            "partitions transfer-leadership": "use `chronik cluster transfer TOPIC PARTITION NODE`",
            "partitions unsafe-recover": "use `chronik cluster elect`",
            "quotas": "use `chronik quota list` or `chronik quota set KEY=VALUE`",
            "self-test": "use `chronik doctor`",
            "txn": "use `chronik txn list` or `chronik txn describe ID`",
        ],
        "cluster reassign": [
            "--reassignment-json-file": "use `--file FILE`, which takes the same JSON",
            "--execute": "use `--file FILE` with `--yes`",
            "--verify, --list": "use `chronik cluster moves`",
            "--topics-to-move-json-file": "use `chronik cluster rebalance`, or `--file FILE` with an assignment",
        ],
        "produce": [
            "-t, --topic": "name the topic without a flag: `chronik produce TOPIC`",
            "-f, --format, -D, --property":
                "a line is a record; use `--key-separator SEP` for keys, or `--input json` for whole records",
            "-l": "the records come from standard input; redirect the file to it",
            "-Z, --tombstone": "use `--tombstones`",
            "--compression-codec": "use `--compression CODEC`",
            "--acks, --request-required-acks, --sync": "leave it out; the command always uses acks=all",
            "--allow-auto-topic-creation": "leave it out; the broker's auto.create.topics.enable decides",
            "--schema-id": "use `--value-schema SCHEMA`",
            "--schema-key-id": "use `--key-schema SCHEMA`",
            "--schema-type": "use `--value-message NAME`",
            "--schema-key-type": "use `--key-message NAME`",
        ],
        "consume": [
            "--topic": "name the topic without a flag: `chronik consume TOPIC`",
            "-c, --num, --max-messages": "use `--count N`",
            "-e, --timeout-ms": "leave it out; without `--follow` the command ends after the last record",
            "-q, -u": "leave it out; standard output has only the records, and is not buffered",
            "-G": "use `--group GROUP`",
            "--from-beginning": "leave it out; the command starts at the beginning",
            "-o, --offset":
                "for times use `--since TIME` and `--until TIME`, and for stored offsets `--group GROUP`",
            "--format, -K, -D, -O, --property, --formatter, --meta-only":
                #"use a template, as in `--template '%o %k:%v\n'`"#,
            "--pretty-print": "use `--format json`, which prints an object per line",
            "--include, --whitelist": "use `--pattern REGEX`",
            "--partitions": "use `--partition N,...`",
            "--read-committed, --isolation-level":
                "read_committed is the default; the other is `--isolation read_uncommitted`",
            "-s, --use-schema-registry, --key-deserializer, --value-deserializer":
                "for records with a schema use `--decode key,value`",
        ],
        "topic": [
            "alter-config":
                "use `chronik config set --topic TOPIC KEY=VALUE`, or `chronik config unset --topic TOPIC KEY`",
            "alter, --alter":
                "use `chronik topic add-partitions TOPIC --total N`, or `chronik config set --topic TOPIC KEY=VALUE`",
            "trim-prefix": "use `chronik topic truncate TOPIC --before-offset N`",
            "describe-storage, --describe": "use `chronik topic describe TOPIC`",
            "--list": "use `chronik topic list`",
            "--create": "use `chronik topic create TOPIC`",
            "--delete": "use `chronik topic delete TOPIC`",
            "-t, --topic": "name the topic without a flag, as in `chronik topic describe TOPIC`",
            "--under-replicated-partitions, --unavailable-partitions, --under-min-isr-partitions":
                "use `chronik cluster health`",
        ],
        "topic create": [
            "--replication-factor": "use `--replicas N`",
            "--topic-config": "use `--config KEY=VALUE`",
            "-d": "use `--dry-run`",
        ],
        "topic list": [
            "-i": "use `--internal`",
            "--exclude-internal": "leave it out; only `--internal` lists them",
            "-d, --detailed": "use `chronik topic describe --pattern '.*'`",
        ],
        "topic describe": [
            "-a, -p, -s, --print-all, --print-partitions, --print-summary":
                "leave it out; every section is printed",
            "-c, --print-configs": "use `chronik config get --topic TOPIC`",
        ],
        "topic add-partitions": [
            "-n, --num, --partitions": "use `--total N`, which is the number of partitions afterwards"
        ],
        "topic truncate": [
            "-o, --offset": "use `--before-offset N`, `--before-time TIME` or `--all`",
            "--no-confirm": "use `--yes`",
        ],
        "group": [
            "--list": "use `chronik group list`",
            "--describe": "use `chronik group describe GROUP`",
            "--delete": "use `chronik group delete GROUP`",
            "--delete-offsets": "use `chronik group delete-offsets GROUP --topic TOPIC`",
            "reset-offsets, --reset-offsets": "use `chronik group seek GROUP`",
            "-g, --group": "name the group without a flag, as in `chronik group describe GROUP`",
            "--all-groups": "`chronik group lag` shows the offsets of all groups",
        ],
        "group describe": [
            "-c, -t, --print-commits, --print-lag-per-topic, --offsets": "use `chronik group lag GROUP`",
            "-s, --print-summary, --members, --state": "leave it out; every section is printed",
        ],
        "group delete": [
            "-t, --topic": "use `chronik group delete-offsets GROUP --topic TOPIC`"
        ],
        "group seek": [
            "--to": "use `--to-start`, `--to-end`, `--to-offset N` or `--to-time TIME`",
            "--to-earliest": "use `--to-start`",
            "--to-latest": "use `--to-end`",
            "--to-datetime, --by-duration": "use `--to-time TIME`, with a date or as in `--to-time 1h`",
            "--shift-by": "use `--shift N`",
            "--to-group, --to-file, --from-file":
                "set each partition with `--topic TOPIC:N --to-offset N`; `chronik group lag GROUP` shows a group's",
            "--topics, --allow-new-topics": "use `--topic TOPIC` for each topic, also for a new one",
            "--all-topics": "leave it out; without `--topic TOPIC` every offset of the group moves",
            "--execute": "use `--yes`",
        ],
    ]
}
