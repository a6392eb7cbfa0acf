import Security

/// The stored users: their SCRAM credentials, and which of them came from `bootstrap.user.file`.
///
/// Names are in the form of `String(wireBytes:)`, and match by their bytes.
package struct UserTable: Sendable {
    package struct User: Sendable {
        let name: String
        /// Sorted by mechanism, and never empty.
        var credentials: [ScramCredential]
        /// The value of `creations` when the user got its first credential.
        let serial: Int
    }

    /// Outlives its user, so that a restart does not create the user again.
    private struct BootstrapMark {
        let name: String
        var isSuperUser: Bool
    }

    /// The properties of a credential that a login reveals before the password is checked.
    private struct Shape: Hashable {
        let mechanism: ScramMechanism
        let iterations: Int32
        let saltBytes: Int
        /// Kafka's Java tools make salts of digits and lowercase letters.
        let isSaltText: Bool

        init(_ credential: ScramCredential) {
            mechanism = credential.mechanism
            iterations = credential.iterations
            saltBytes = credential.salt.count
            isSaltText = credential.salt.allSatisfy {
                (0x30...0x39).contains($0) || (0x61...0x7a).contains($0)
            }
        }

        var order: (Int32, Int, Int) { (iterations, saltBytes, isSaltText ? 1 : 0) }
    }

    /// The number of credentials per shape; a cluster's tools produce only a few shapes.
    private var shapes: [Shape: Int] = [:]
    private var users = PersistentMap<String, User>()
    private var creations = 0
    /// One per name that a bootstrap file has ever had, so the list is short.
    private var marks: [BootstrapMark] = []

    package var isEmpty: Bool { users.isEmpty }

    package var count: Int { users.count }

    /// Sorted.
    package var names: [String] { users.keys.sorted() }

    package func credential(of name: String, _ mechanism: ScramMechanism) -> ScramCredential? {
        credentials(of: name).first { $0.mechanism == mechanism }
    }

    /// Sorted by mechanism; empty for an unknown user.
    package func credentials(of name: String) -> [ScramCredential] {
        guard let user = users[name], user.name.utf8.elementsEqual(name.utf8) else { return [] }
        return user.credentials
    }

    package func user(_ name: String) -> User? { users[name] }

    /// The user as of now; `nil` if it was deleted since, even if the name is in use again.
    package func current(_ earlier: User) -> User? {
        guard let user = users[earlier.name] else { return nil }
        // Loading a snapshot renumbers the users.
        return user.serial == earlier.serial || user.credentials == earlier.credentials ? user : nil
    }

    /// A credential without a secret that looks like most stored ones, the same on every node.
    package func sampleCredential(_ mechanism: ScramMechanism) -> ScramCredential? {
        let commonest = shapes.lazy.filter { $0.key.mechanism == mechanism }.max {
            $0.value != $1.value ? $0.value < $1.value : $0.key.order < $1.key.order
        }
        guard let shape = commonest?.key else { return nil }
        let key = [UInt8](repeating: 0, count: mechanism.keyBytes)
        return ScramCredential(
            mechanism: mechanism,
            iterations: shape.iterations,
            salt: Array(
                repeating: shape.isSaltText ? UInt8(ascii: "0") : 0,
                count: shape.saltBytes
            ),
            storedKey: key,
            serverKey: key
        )
    }

    /// Whether the user came from a bootstrap file and has had a credential ever since.
    ///
    /// Such a user is a super user. One that is deleted and created again through the API is not.
    package func isBootstrapUser(_ name: String) -> Bool { mark(of: name) ?? false }

    /// Whether a bootstrap file has ever created this user, who may be deleted by now.
    package func wasBootstrapped(_ name: String) -> Bool { mark(of: name) != nil }

    /// The records that make this table: credentials first, as a mark depends on them.
    package var records: [SecurityRecord] {
        names.flatMap { name in credentials(of: name).map { .credential(user: name, $0) } }
            + marks.map { .bootstrapMark(user: $0.name, isSuperUser: $0.isSuperUser) }
    }

    mutating func set(_ mechanism: ScramMechanism, of name: String, to new: ScramCredential?) {
        count(credential(of: name, mechanism), by: -1)
        count(new, by: 1)
        var kept = credentials(of: name).filter { $0.mechanism != mechanism }
        if let new { kept.append(new) }
        kept.sort { $0.mechanism.rawValue < $1.mechanism.rawValue }
        if users[name] == nil { creations += 1 }
        let serial = users[name]?.serial ?? creations
        users[name] = kept.isEmpty ? nil : User(name: name, credentials: kept, serial: serial)
        if kept.isEmpty, let index = index(ofMark: name) { marks[index].isSuperUser = false }
    }

    mutating func mark(_ name: String, isSuperUser: Bool) {
        let mark = BootstrapMark(name: name, isSuperUser: isSuperUser && users[name] != nil)
        if let index = index(ofMark: name) { marks[index] = mark } else { marks.append(mark) }
    }

    func mark(of name: String) -> Bool? { index(ofMark: name).map { marks[$0].isSuperUser } }

    private mutating func count(_ credential: ScramCredential?, by change: Int) {
        guard let shape = credential.map(Shape.init) else { return }
        let count = shapes[shape, default: 0] + change
        shapes[shape] = count > 0 ? count : nil
    }

    private func index(ofMark name: String) -> Int? {
        marks.firstIndex { $0.name.utf8.elementsEqual(name.utf8) }
    }
}
