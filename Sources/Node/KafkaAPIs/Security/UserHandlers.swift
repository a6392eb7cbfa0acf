import Authentication
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RecordAPIs
import Security

/// DescribeUserScramCredentials: users with their mechanisms and iterations.
///
/// Only a link that may alter the users gets their salts and keys: see ``UserKeys``.
struct DescribeUserScramCredentialsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let store: SecurityStore
    let authorizer: Authorizer

    func handle(
        _ request: DescribeUserScramCredentialsRequest,
        _ context: RequestContext
    ) async -> DescribeUserScramCredentialsResponse? {
        var response = DescribeUserScramCredentialsResponse()
        response.errorMessage = nil
        response.results = await store.read {
            image in
            let asked = request.users?.map(\.name) ?? []
            let repeated = asked.repeated
            return (asked.isEmpty ? image.users.names : asked.distinct { $0 }).map {
                Self.describe($0, isRepeated: repeated.contains($0), in: image.users)
            }
        }
        if let known = request.unknownTaggedFields.first(where: { $0.tag == PrivateTag.userKeys }) {
            do {
                let data = try await keys(unless: known.data, context).bytes
                response.unknownTaggedFields = [TaggedField(tag: PrivateTag.userKeys, data: data)]
            } catch {
                (response.errorCode, response.errorMessage) = (error.code.rawValue, error.message)
            }
        }
        return response
    }

    private func keys(
        unless known: ByteSlice,
        _ context: RequestContext
    ) async throws(MetadataError) -> UserKeys.Response {
        guard context.access.allows(.alter, on: .cluster) else {
            return .withheld("the link's login needs Alter on the source's cluster")
        }
        let usesTLS = context.client.listener.securityProtocol.usesTLS
        guard UserKeys.mayTravel(to: context.identity.host, usesTLS: usesTLS) else {
            return .withheld("the link does not use TLS")
        }
        // An old image would bring back a deleted user, or delete a new one.
        let image = try await store.currentImage()
        let administrators = authorizer.userAdministrators
        let (keys, digest) = await store.worker.run {
            let keys = UserKeys(
                administrators: administrators,
                isRestored: image.restore != nil,
                credentials: image.users.records
            )
            return (keys, keys.digest)
        }
        guard digest != known else { return .unchanged }
        if !keys.credentials.isEmpty {
            context.access.audit(
                AdministrativeChange(
                    "user:*",
                    "give the keys of \(image.users.count) users to a link",
                    code: 0
                )
            )
        }
        return .keys(keys)
    }

    private static func describe(
        _ name: String,
        isRepeated: Bool,
        in users: UserTable
    ) -> DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult {
        let credentials = isRepeated ? [] : users.credentials(of: name)
        var outcome = MetadataResult.Outcome.done
        if isRepeated {
            outcome = .init(.duplicateResource, "the user is named twice")
        } else if credentials.isEmpty {
            outcome = .init(.resourceNotFound, "the user does not exist")
        }
        var result = DescribeUserScramCredentialsResponse.DescribeUserScramCredentialsResult()
        result.user = name
        (result.errorCode, result.errorMessage) = (outcome.code.rawValue, outcome.message)
        result.credentialInfos = credentials.map { credential in
            var info = DescribeUserScramCredentialsResponse.CredentialInfo()
            info.mechanism = credential.mechanism.rawValue
            info.iterations = credential.iterations
            return info
        }
        return result
    }
}

/// AlterUserScramCredentials: sets or deletes one credential per user.
///
/// The salted password stays on this node: the command has only the keys that are derived from it.
struct AlterUserScramCredentialsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    typealias Request = AlterUserScramCredentialsRequest

    let store: SecurityStore

    func handle(
        _ request: AlterUserScramCredentialsRequest,
        _ context: RequestContext
    ) async -> AlterUserScramCredentialsResponse? {
        let names = request.deletions.map(\.name) + request.upsertions.map(\.name)
        let users = names.distinct { $0 }
        let outcomes =
            if let excess = MetadataChanges.excess(names.count, of: "credentials") {
                MetadataChanges.refusal(excess, count: users.count)
            } else {
                await store.commit(
                    Self.changes(request, names: names),
                    for: context.identity
                )
            }
        var response = AlterUserScramCredentialsResponse()
        response.results = zip(users, outcomes).map { user, outcome in
            var result = AlterUserScramCredentialsResponse.AlterUserScramCredentialsResult()
            result.user = user
            (result.errorCode, result.errorMessage) = (outcome.code.rawValue, outcome.message)
            return result
        }
        return response
    }

    /// One per distinct name.
    private static func changes(_ request: Request, names: [String]) -> [SecurityStore.Change] {
        let repeated = names.repeated
        let twice = MetadataError(
            .duplicateResource,
            "the user is named twice; change one mechanism per request"
        )
        let all = request.deletions.map(change) + request.upsertions.map(change)
        return zip(names, all).distinct(by: \.0).map {
            repeated.contains($0) ? .failure(twice) : $1
        }
    }

    private static func change(_ deletion: Request.ScramCredentialDeletion) -> SecurityStore.Change
    {
        mechanism(deletion.mechanism).map { [.removeCredential(user: deletion.name, $0)] }
    }

    private static func change(_ new: Request.ScramCredentialUpsertion) -> SecurityStore.Change {
        mechanism(new.mechanism).flatMap { mechanism in
            // Kafka stores such a credential, and no password ever matches it.
            guard new.saltedPassword.count == mechanism.keyBytes else {
                return .failure(
                    .init(
                        .unacceptableCredential,
                        "a salted password of this mechanism has \(mechanism.keyBytes) bytes"
                    )
                )
            }
            let credential = Scram.credential(
                saltedPassword: new.saltedPassword.array,
                salt: new.salt.array,
                iterations: new.iterations,
                mechanism: mechanism
            )
            return .success([.credential(user: new.name, credential)])
        }
    }

    private static func mechanism(_ code: Int8) -> Result<ScramMechanism, MetadataError> {
        guard let mechanism = ScramMechanism(rawValue: code) else {
            return .failure(
                .init(
                    .unsupportedSaslMechanism,
                    "mechanism \(code) is unknown; use SCRAM-SHA-256 or SCRAM-SHA-512"
                )
            )
        }
        return .success(mechanism)
    }
}
