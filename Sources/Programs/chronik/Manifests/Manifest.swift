import ClusterMetadata
import KafkaClient
import KafkaProtocol
import KafkaWire
import Platform
import Security

/// One document of a kind that describes a resource.
struct Manifest {
    private static let quotas: [(field: String, key: QuotaKey)] = [
        ("producerByteRate", .producerByteRate), ("consumerByteRate", .consumerByteRate),
        ("requestPercentage", .requestPercentage),
        ("controllerMutationRate", .controllerMutationRate),
    ]
    /// Strimzi's name for a user with a certificate begins with it.
    private static let subjectPrefix = "CN="

    let document: ManifestField
    private(set) var name: ResourceName
    private(set) var state = ResourceState()
    private(set) var password: SecretKey?
    /// False if an annotation asks Strimzi to leave the resource alone.
    private(set) var isManaged = true

    /// The user's principal under the other kind of login, whose ACLs Strimzi would remove.
    var otherLogin: ResourceName? {
        guard name.kind == .user, let written = try? document["metadata"]["name"].name() else {
            return nil
        }
        return ResourceName(
            kind: .user,
            name: written == name.name ? Self.subjectPrefix + written : written
        )
    }

    init(
        _ document: ManifestField,
        of kind: ResourceName.Kind,
        _ notes: inout ManifestNotes
    ) throws(CommandError) {
        self.document = document
        try document.allow(["apiVersion", "kind", "metadata", "spec", "status"])
        try document["apiVersion"].choice(kind.apiVersions.map { ($0, ()) })
        name = ResourceName(kind: kind, name: try document["metadata"]["name"].name())
        notes.ignore(document["status"])
        try read(metadata: document["metadata"], &notes)
        let spec = document["spec"]
        switch kind {
        case .topic: try read(topic: spec)
        case .queue: try spec.allow(["config"])
        case .user: try read(user: spec, &notes)
        case .group: try spec.allow(["authorization"])
        }
        guard isManaged else { return }
        try read(config: spec["config"], &notes)
        if let principal = name.principal {
            state.acls = try AclRules.read(spec["authorization"], of: principal, &notes)
        }
    }

    private mutating func read(
        metadata: ManifestField,
        _ notes: inout ManifestNotes
    ) throws(CommandError) {
        // The fields of Kubernetes' ObjectMeta; a `spec` that is indented too far must not be ignored.
        try metadata.allow([
            "name", "namespace", "labels", "annotations", "generateName", "uid", "resourceVersion",
            "generation", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds",
            "ownerReferences", "finalizers", "managedFields", "selfLink", "clusterName",
        ])
        for (key, field) in try metadata.members() where key != "name" && key != "annotations" {
            notes.ignore(field)
        }
        for (key, field) in try metadata["annotations"].members() {
            let isPause = key == "strimzi.io/pause-reconciliation"
            guard isPause || key == "strimzi.io/managed" && name.kind == .topic else {
                notes.ignore(field)
                continue
            }
            guard try field.choice([("true", true), ("false", false)]) == isPause else { continue }
            isManaged = false
            notes.add("\(key) leaves a resource as it is", at: field.place)
        }
    }

    private mutating func read(topic spec: ManifestField) throws(CommandError) {
        try spec.allow(["topicName", "partitions", "replicas", "config"])
        let field = spec["topicName"].exists ? spec["topicName"] : document["metadata"]["name"]
        let topic = try field.name()
        do {
            try TopicName.check(topic)
        } catch {
            throw field.error("is not valid: \(error.message)", "choose another name")
        }
        name = ResourceName(kind: .topic, name: topic)
        state.partitions = try spec["partitions"].count()
        state.replicas = try spec["replicas"].count()
    }

    /// Takes each value in the form that the cluster stores, so that equal values compare equal.
    private mutating func read(
        config: ManifestField,
        _ notes: inout ManifestNotes
    ) throws(CommandError) {
        for (key, field) in try config.members() {
            let known =
                name.kind == .topic
                ? ConfigurationKey.all : GroupConfigurationKey.all.map(\.definition)
            guard let definition = known.first(where: { $0.name == key }) else {
                let near = Spelling.suggestion(
                    for: String(key.prefix(80)),
                    among: known.map(\.name)
                )
                let remedy = "correct or remove it; `chronik config get` lists the keys"
                throw field.error("is not a key of a \(name.kind)\(near)", remedy)
            }
            var parts: [String] = []
            for item in field.isList ? try field.items() : [field] {
                parts.append(try item.numeral())
            }
            let text = ConfigUnits.plain(parts.joined(separator: ","), of: key)
            do {
                state.config[key] = try definition.validated(
                    String(wireBytes: text.utf8),
                    at: .newest
                )
            } catch {
                throw CommandError("\(field.place): \(error.message)", remedy: "correct the value")
            }
            if let reason = definition.reasonForNoEffect { notes.ignore(field, "here: \(reason)") }
        }
    }

    private mutating func read(
        user spec: ManifestField,
        _ notes: inout ManifestNotes
    ) throws(CommandError) {
        try spec.allow(["authentication", "authorization", "quotas", "template"])
        notes.ignore(spec["template"])
        try read(login: spec["authentication"], &notes)
        guard name.name.wireByteCount <= SecurityLimits.maxNameBytes else {
            throw document["metadata"]["name"]
                .error("is too long", "use at most \(SecurityLimits.maxNameBytes) bytes")
        }
        try spec["quotas"].allow(Self.quotas.map(\.field))
        for (word, key) in Self.quotas {
            let field = spec["quotas"][word]
            guard field.exists else { continue }
            let text = try field.numeral()
            guard let value = Double(text) ?? key.value(of: text), (try? key.validate(value)) != nil
            else {
                let what = key.countsBytes ? "whole number" : "number"
                throw field.error("is not a \(what) above 0", "correct it, or omit it for no quota")
            }
            state.quotas[key] = value
        }
    }

    private mutating func read(
        login: ManifestField,
        _ notes: inout ManifestNotes
    ) throws(CommandError) {
        guard login.exists else { return }
        let fields = try login["type"].choice([
            ("scram-sha-512", ["password"]), ("tls", ["validityDays", "renewalDays"]),
            ("tls-external", []),
        ])
        try login.allow(["type"] + fields)
        let type = try login["type"].text()
        if type == "scram-sha-512" {
            state.hasPassword = true
            password = try SecretKey(login["password"], of: name.name.wireText)
            return
        }
        name = ResourceName(kind: .user, name: Self.subjectPrefix + name.name)
        for key in fields { notes.ignore(login[key]) }
        if type == "tls" {
            let remark = "authentication of type tls issues no certificate; the user is CN=NAME"
            notes.add(remark, at: login.place)
        }
    }

    /// The document that is read as this state.
    static func json(of resource: ResourceName, _ state: ResourceState) -> JSONValue {
        var name = resource.name.wireText
        var spec: [(name: String, value: JSONValue)] = []
        if resource.kind == .topic {
            spec = [
                ("partitions", .optional(state.partitions)),
                ("replicas", .optional(state.replicas)),
            ]
        } else if state.hasPassword {
            spec = [("authentication", .object(["type": .string("scram-sha-512")]))]
        } else if resource.kind == .user, name.hasPrefix(subjectPrefix), name != subjectPrefix {
            name.removeFirst(subjectPrefix.count)
            spec = [("authentication", .object(["type": .string("tls-external")]))]
        }
        let config = state.config.sorted { $0.key < $1.key }.map { key, text in
            let isNumber = Int64(text).map(String.init) == text
            return (name: key, value: isNumber ? JSONValue.literal(text) : .string(text.wireText))
        }
        let rates = quotas.compactMap { field, key in
            state.quotas[key].map { (name: field, value: JSONValue.literal($0.plainText)) }
        }
        if !config.isEmpty { spec.append(("config", .object(config))) }
        if !state.acls.isEmpty { spec.append(("authorization", AclRules.json(state.acls))) }
        if !rates.isEmpty { spec.append(("quotas", .object(rates))) }
        return .object([
            "apiVersion": .string(resource.kind.apiVersions[0]),
            "kind": .string(resource.kind.title), "metadata": .object(["name": .string(name)]),
            "spec": .object(spec),
        ])
    }
}

extension Double {
    /// Without a fraction if it is whole.
    var plainText: String { Int64(exactly: self).map(String.init) ?? "\(self)" }
}
