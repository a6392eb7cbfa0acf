import JSONParsing
import Schemas

/// The configs and modes of a registry, as one request sees them.
///
/// A scope is a subject, a context (`:.name:`, or `nil` for the default one), or ``globalScope``.
struct RegistrySettings {
    static let globalScope = ":.__GLOBAL:"

    let state: RegistryState
    let request: RegistryRequest
    let access: RegistryAccess
    let isMirrored: Bool
    /// Every node understands what feature level 4 adds to the log.
    let allowsLevel4: Bool

    /// `feature` is the subject of a sentence, as in "An alias".
    func requireLevel4(for feature: String) throws(RegistryError) {
        guard !allowsLevel4 else { return }
        throw RegistryError(
            .notPermitted,
            "\(feature) needs feature level 4; upgrade every node, and unset feature.level.max."
        )
    }

    func requireWritable(_ scope: String?) throws(RegistryError) {
        try requireOwnLog()
        guard [.readOnly, .readOnlyOverride].contains(effectiveMode(of: scope)) else { return }
        let place = scope.map { "Subject \($0)" } ?? "The registry"
        throw RegistryError(.notPermitted, "\(place) is in read-only mode")
    }

    func requireOwnLog() throws(RegistryError) {
        guard isMirrored else { return }
        throw RegistryError(
            .notPermitted,
            "The registry is read-only while a link mirrors _schemas; make the change on the link's "
                + "source, or promote the topic."
        )
    }

    /// The scopes whose settings may apply to `scope`, nearest first.
    static func lineage(of scope: String?) -> [String?] {
        let subject = QualifiedSubject(scope ?? "")
        return [scope, subject.isInDefaultContext ? nil : ":\(subject.context):", globalScope]
    }

    static func isContext(_ scope: String?) -> Bool { QualifiedSubject(scope ?? "").name.isEmpty }

    /// Whether `scope` has a config and a mode even if none was set.
    static func hasDefaults(_ scope: String?) -> Bool { scope == nil || scope == globalScope }
}
