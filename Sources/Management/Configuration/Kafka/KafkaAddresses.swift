import Platform

/// The addresses that Kafka's keys give where no setting of ours does.
struct KafkaAddresses {
    let configuration: ServerConfiguration
    let keys: KafkaOnlyKeys

    /// The addresses from the host names and ports that Kafka took, before 3.0, in place of
    /// listeners.
    var hostsAndPorts: SettingSource {
        var source = SettingSource(dialect: .kafka)
        guard configuration.listenerOptions.addresses.map(\.effectiveName) == ["PLAINTEXT"] else {
            return source
        }
        let bound = configuration.listenAddress
        let boundHost = keys.value(of: "host.name") ?? bound.host
        for prefix in ["", "advertised."] {
            let key = prefix.isEmpty ? "listen.addr" : "advertised.addr"
            let names = [prefix + "host.name", prefix + "port"]
            guard !configuration.isGiven(key), let cause = names.compactMap(keys.entry).last else {
                continue
            }
            var host = keys.value(of: names[0]) ?? boundHost
            if ServerConfiguration.isWildcard(host) { host = "" }
            if host.contains(":"), !host.hasPrefix("[") { host = "[\(host)]" }
            let port = keys.value(of: names[1]) ?? (prefix.isEmpty ? "\(bound.port)" : "0")
            source.add(key, "PLAINTEXT://\(host):\(port)", name: cause.name, origin: cause.origin)
            source.usedKeys += names
        }
        return source
    }

    /// A KRaft quorum whose voters are brokers too is a cluster, with Raft on the controllers' port.
    func quorum(controllerListener: String?, on machine: Machine) -> SettingSource {
        var source = SettingSource(dialect: .kafka)
        guard keys.value(of: "process.roles")?.listItems.sorted() == ["broker", "controller"]
        else { return source }
        // Release 0.2.0 ran a standalone node with these keys, whose directory has a random id.
        if let stored = try? machine.readFile(configuration.dataDirectory + "/meta.properties"),
            !stored.split(separator: "\n").contains("cluster.id=\(configuration.cluster.name)")
        {
            return source
        }
        guard
            let voters = keys.entry("controller.quorum.voters")
                ?? initialVoters(on: machine, errors: &source.errors),
            voters.value.unquoted.listItems.count > 1
        else { return source }
        source.add("peers", voters.value, name: voters.name, origin: voters.origin)
        if let address = controllerListener?.split(separator: "://").last,
            let origin = configuration.origins["listen.addr"]
        {
            source.add(
                "raft.addr",
                String(address),
                name: "the controller's listener",
                origin: origin
            )
        }
        source.usedKeys = [
            voters.key, "process.roles", "controller.listener.names",
            "controller.quorum.bootstrap.servers",
        ]
        return source
    }

    /// The voters of a dynamic quorum, which Bitnami's image gets as `ID@HOST:PORT:DIRECTORY-ID`.
    private func initialVoters(on machine: Machine, errors: inout [String]) -> KafkaOnlyKey? {
        let file = keys.entry("initial.controllers.file")
        guard let key = file ?? keys.entry("initial.controllers") else { return nil }
        let list: String
        do {
            list = file == nil ? key.value : try machine.readFile(key.value.unquoted)
        } catch {
            // The node would otherwise start standalone, and stay so.
            errors.append("\(key.name): \(error.message); make the file readable, or set peers")
            return nil
        }
        let voters = list.unquoted.listItems.map { $0[..<($0.lastIndex(of: ":") ?? $0.endIndex)] }
        let value = voters.joined(separator: ",")
        return KafkaOnlyKey(key: key.key, name: key.name, value: value, origin: key.origin)
    }
}
