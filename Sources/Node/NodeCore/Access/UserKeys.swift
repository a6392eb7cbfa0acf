import Bytes
import ClusterMetadata
import Cryptography
import Security

/// The stored keys of a cluster's users, as the cluster sends them to a link.
///
/// They are sent under ``PrivateTag/userKeys``. The request has the ``digest`` of the keys that the
/// link knows, or nothing, so that they are sent and audited only after a change.
package struct UserKeys: Sendable, Equatable {
    package enum Response: Sendable, Equatable, BinaryCodable {
        case keys(UserKeys)
        case unchanged
        /// The keys are withheld, for the given reason.
        case withheld(String)

        package static let layout = Layout<Self>(cases: [
            Case(1, Self.keys) { if case .keys(let keys) = $0 { keys } else { nil } },
            Case(2, .unchanged),
            Case(3, Self.withheld) { if case .withheld(let reason) = $0 { reason } else { nil } },
        ]).ignoringTrailingBytes

        package var bytes: ByteSlice { encoded() }

        package init(_ bytes: ByteSlice) throws(MalformedBytes) { try self.init(decoding: bytes) }
    }

    package let administrators: UserAdministrators
    /// Whether the cluster was restored; a recovery point may have no users, so users can be
    /// missing without having been deleted.
    package let isRestored: Bool
    /// Only records of the kind ``SecurityRecord/credential(user:_:)``.
    package let credentials: [SecurityRecord]

    package init(
        administrators: UserAdministrators,
        isRestored: Bool,
        credentials: [SecurityRecord]
    ) {
        self.administrators = administrators
        self.isRestored = isRestored
        self.credentials = credentials.filter { if case .credential = $0 { true } else { false } }
    }

    package var digest: ByteSlice { ByteSlice(HashFunction.sha256.hash(Response.keys(self).bytes)) }

    /// Whether keys may be sent over a connection to this peer: an eavesdropper could guess
    /// passwords offline, and a forger could log in.
    package static func mayTravel(to host: String, usesTLS: Bool) -> Bool {
        if usesTLS || host == "localhost" { return true }
        guard let address = ClientIdentity.host(ofAddress: host) else { return false }
        return address == "::1" || address.hasPrefix("127.")
    }
}

/// Which clients may create users on a cluster, besides its designated administrators.
package struct UserAdministrators: Sendable, Equatable {
    /// Where a client may create users without a login; the numbers are on the wire.
    package enum Anonymous: UInt8, Sendable, BinaryCodable {
        case nowhere = 0
        case onSomeListeners = 1
        case everywhere = 2
    }

    package let anonymous: Anonymous
    package let includesEveryUser: Bool

    package init(anonymous: Anonymous, includesEveryUser: Bool) {
        self.anonymous = anonymous
        self.includesEveryUser = includesEveryUser
    }

    /// The reason why that source's users would bypass this cluster's protections, if they would.
    package func obstacle(toUsersOf source: Self) -> String? {
        if source.anonymous.rawValue > anonymous.rawValue {
            return "clients without a login may create users on the source"
        }
        guard anonymous != .everywhere, includesEveryUser != source.includesEveryUser else {
            return nil
        }
        return "every user is an administrator "
            + (includesEveryUser ? "here, and not on the source" : "on the source, and not here")
    }
}

extension Authorizer {
    package var userAdministrators: UserAdministrators {
        func mayAlter(_ principal: Principal) -> Bool {
            permissions(of: ClientIdentity(principal: principal, host: "", listener: ""))
                .operations(on: .cluster, ResourceType.clusterName).contains(.alter)
        }
        let isOpen = !own.wanted.has(.login) && mayAlter(.anonymous)
        return UserAdministrators(
            anonymous: !isOpen
                ? .nowhere : own.waived.contains(.login) ? .onSomeListeners : .everywhere,
            // No user has the empty name, so it stands for those that no ACL names.
            includesEveryUser: mayAlter(Principal(user: ""))
        )
    }
}

extension UserKeys: BinaryCodable {
    package static let layout = Layout(Self.init, \.administrators, \.isRestored, \.credentials)
}

extension UserAdministrators: BinaryCodable {
    package static let layout = Layout(
        Self.init(anonymous:includesEveryUser:),
        \.anonymous,
        \.includesEveryUser
    )
}
