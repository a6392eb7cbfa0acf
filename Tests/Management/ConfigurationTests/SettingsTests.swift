import Foundation
import Platform
import S3
import ServerDefaults
import TestSupport
import Testing

@testable import Configuration

struct `The table of settings` {
    /// Its stored properties, with those of the groups of options among them.
    private static func values(in options: Any) -> Int {
        Mirror(reflecting: options).children.reduce(0) { count, child in
            // One table holds all bounded numbers, each of which is three settings.
            if child.label == "bounded" { return count + 3 * BoundedGroupSetting.all.count }
            let isGroup =
                child.value is ClusterSettings || "\(type(of: child.value))".hasSuffix("Options")
            return count + (isGroup ? values(in: child.value) : 1)
        }
    }

    @Test func `every stored property is a setting`() {
        let ofClusters = Self.values(in: ClusterSettings())
        expectEqual(
            Self.values(in: ServerConfiguration()) - 6,
            ServerSettings.all.count,
            "without origins, listenerOverrides, protection.unmet, isTrial, readsGroups and the nodes' password"
        )
        expectEqual(ofClusters - 1, ServerSettings.clusterKeys.count, "without the nodes' password")
    }

    @Test func `names are unique and none lies inside another`() {
        let names = ServerSettings.names
        expectEqual(Set(names).count, names.count)
        // Kafka chose these; a TOML file quotes the keys that continue them.
        let continued = ["max.connections", "max.connections.per.ip"]
        for name in names where !continued.contains(name) {
            // A TOML key cannot be both a value and a table.
            expectTrue(!names.contains { $0.hasPrefix(name + ".") }, "\(name)")
        }
        expectEqual(Set(ServerSettings.all.map(\.environmentName)).count, ServerSettings.all.count)
        expectEqual(Set(ServerSettings.all.map(\.option)).count, ServerSettings.all.count)
    }

    @Test func `every default may be set, and changes nothing`() {
        for setting in ServerSettings.all {
            guard let text = setting.defaultText else { continue }
            var configuration = ServerConfiguration()
            expectTrue(setting.set(&configuration, text), "\(setting.key) = \(text)")
            expectEqual(setting.text(configuration), text)
            let plain = setting.plainText(configuration) ?? ""
            expectTrue(setting.set(&configuration, plain), "\(setting.key) = \(plain)")
            expectEqual(setting.text(configuration), text)
        }
    }

    @Test func `no setting takes nonsense`() {
        let anyText = [
            "object.store.access.key.id", "object.store.secret.access.key",
            "object.store.session.token", "ssl.key.password", "ssl.principal.mapping.rules",
            "ssl.keystore.password", "ssl.truststore.password", "ssl.keystore.key",
            "ssl.keystore.certificate.chain", "ssl.truststore.certificates",
            "password.encoder.secret", "plain.sasl.jaas.config", "bootstrap.users.jaas.config",
            "broker.rack", "gssapi.sasl.jaas.config", "sasl.kerberos.service.name",
            "sasl.kerberos.principal.to.local.rules", "delegation.token.secret.key",
            "admin.console.oidc.scopes",
        ]
        for setting in ServerSettings.all
        where !anyText.contains(setting.key) && setting.form != .path {
            var configuration = ServerConfiguration()
            expectTrue(!setting.set(&configuration, "?"), "\(setting.key)")
            // Kafka's empty list of policies keeps everything.
            if setting.key == "log.cleanup.policy" { continue }
            expectTrue(!setting.set(&configuration, ""), "\(setting.key)")
            expectEqual(setting.text(configuration), setting.defaultText)
        }
    }

    @Test func `the defaults are the documented ones`() {
        let configuration = ServerConfiguration()
        expectEqual("\(configuration.listenAddress)", "127.0.0.1:9092")
        expectEqual(configuration.dataDirectory, "./data")
        expectEqual(configuration.walTotalBytes, 1 << 30)
        expectEqual(configuration.noFsync, false)
        expectEqual(configuration.retentionMilliseconds, 604_800_000)
        expectEqual(configuration.segmentMilliseconds, 604_800_000)
    }

    @Test func `the reference in docs is what the settings say`() throws {
        let root = URL(filePath: #filePath).deletingLastPathComponent()
            .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
        let page = try String(
            contentsOf: root.appending(path: "docs/reference/configuration.md"),
            encoding: .utf8
        )
        expectEqual(
            page,
            ReferencePage.text(),
            "run: chronik-server standalone --config-reference > docs/reference/configuration.md"
        )
    }
}

struct Spellings {
    @Test(arguments: [
        ("lisen", "listen", 1), ("wla", "wal", 1), ("", "abc", 3), ("kitten", "sitting", 3),
        ("same", "same", 0),
    ])
    func `distance counts edits and swaps`(_ left: String, _ right: String, _ distance: Int) {
        expectEqual(Spelling.distance(left, right), distance)
        expectEqual(Spelling.distance(right, left), distance)
    }

    @Test func `nothing near is no suggestion`() {
        expectEqual(Spelling.suggestion(for: "zzzzzz", among: ["listen", "wal"]), "")
    }
}
