import Bytes
import Cryptography
import HTTP
import JSONParsing
import Platform

/// Gets credentials from their source; files are read for each load, since tokens are rotated.
struct SourceLoader: CredentialLoader {
    private static let maxFileBytes = 1 << 20

    var source: CredentialSource
    let http: any HTTPClient
    let files: FileSystem
    let worker: Worker
    let clock: any Clock

    func load() async throws(CredentialError) -> Credentials {
        switch source {
        case .fixed(let credentials, _): credentials
        case .profile(let location): try await profile(location)
        case .webIdentity(let file, let role, let session, let endpoint):
            try await assume(role, session: session, token: token(in: file), at: endpoint)
        case .container(let url, let token): try await container(url, token)
        case .instance(let url): try await instance(url)
        case .role(let role, let caller): try await assume(role, as: caller)
        }
    }

    private func profile(_ location: ProfileLocation) async throws(CredentialError) -> Credentials {
        let credentials = await worker.run { Profile(location) { try? read($0) }?.credentials }
        guard let credentials else {
            throw failure("it has no valid aws_access_key_id and aws_secret_access_key")
        }
        return credentials
    }

    /// AssumeRole, signed with the credentials from `source`.
    private func assume(
        _ role: AssumedRole,
        as source: CredentialSource
    ) async throws(CredentialError) -> Credentials {
        var loader = self
        loader.source = source
        let caller = try await loader.load()
        var form = [
            "Action": "AssumeRole", "Version": "2011-06-15", "RoleArn": role.arn,
            "RoleSessionName": role.session ?? "chronik",
        ]
        form["ExternalId"] = role.externalID
        var request = HTTPRequest(.post, role.endpoint)
        request.headers["content-type"] = "application/x-www-form-urlencoded; charset=utf-8"
        request.body = ByteSlice(HTTPURL.encode(form))
        RequestSigner(region: role.region, service: "sts").sign(
            &request,
            payloadHash: HashFunction.sha256.hash(request.body).hexadecimal,
            credentials: caller,
            atMilliseconds: clock.wallMilliseconds
        )
        let body = try await send(
            request,
            hiding: caller.secrets,
            remedy: "check the trust policy of \(role.arn)"
        )
        let found = XMLElement.parse(body)?["AssumeRoleResult"]?["Credentials"]
        return try temporary(tokenName: "SessionToken") { found?[$0]?.text.trimmed }
    }

    /// AssumeRoleWithWebIdentity, which is not signed.
    private func assume(
        _ role: String,
        session: String,
        token: Secret,
        at endpoint: HTTPURL
    ) async throws(CredentialError) -> Credentials {
        var request = HTTPRequest(.post, endpoint)
        request.headers["content-type"] = "application/x-www-form-urlencoded; charset=utf-8"
        let form = [
            "Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15", "RoleArn": role,
            "RoleSessionName": session, "WebIdentityToken": token.value,
        ]
        request.body = ByteSlice(HTTPURL.encode(form))
        let body = try await send(
            request,
            hiding: [token],
            remedy: "check the token's file and the role's trust policy"
        )
        let found = XMLElement.parse(body)?["AssumeRoleWithWebIdentityResult"]?["Credentials"]
        return try temporary(tokenName: "SessionToken") { found?[$0]?.text.trimmed }
    }

    private func container(
        _ url: HTTPURL,
        _ authorization: CredentialSource.ContainerToken?
    ) async throws(CredentialError) -> Credentials {
        let secret: Secret? =
            switch authorization {
            case .value(let value): value
            case .file(let path): try await token(in: path)
            case nil: nil
            }
        var request = HTTPRequest(.get, url)
        request.allowsProxy = false
        request.headers["authorization"] = secret?.value
        let body = try await send(
            request,
            hiding: secret.map { [$0] } ?? [],
            remedy: "check that the container has a role"
        )
        return try temporary(json: body)
    }

    /// IMDSv2: a session token, the role's name, then its credentials.
    private func instance(_ base: HTTPURL) async throws(CredentialError) -> Credentials {
        let remedy = "check that the instance has a role, and that IMDSv2 is enabled"
        var request = HTTPRequest(.put, base.appending("latest/api/token"))
        request.allowsProxy = false
        request.headers["x-aws-ec2-metadata-token-ttl-seconds"] = "300"
        guard let token = Secret(Self.text(try await send(request, hiding: [], remedy: remedy)))
        else { throw failure("the response is not a session token; \(remedy)") }

        let roles = base.appending("latest/meta-data/iam/security-credentials/")
        request = HTTPRequest(.get, roles)
        request.allowsProxy = false
        request.headers["x-aws-ec2-metadata-token"] = token.value
        let names = Self.text(try await send(request, hiding: [token], remedy: remedy))
        let role = names.prefix { !$0.isNewline }
        guard role.isAlphanumeric(or: "+=,.@_-") else {
            throw failure("the response names no role; \(remedy)")
        }
        // The service does not decode the characters that a role's name may have.
        request.url.path += role
        return try temporary(json: await send(request, hiding: [token], remedy: remedy))
    }

    private func temporary(json: ByteSlice) throws(CredentialError) -> Credentials {
        let document = try? JSONReader.parse(Self.text(json)[...])
        return try temporary(tokenName: "Token") { name in
            guard case .object(let members) = document,
                case .string(let text) = members.first(where: { $0.name == name })?.value
            else { return nil }
            return text
        }
    }

    private func temporary(
        tokenName: String,
        _ field: (String) -> String?
    ) throws(CredentialError) -> Credentials {
        let credentials = Credentials(
            id: field("AccessKeyId"),
            secret: field("SecretAccessKey"),
            token: field(tokenName),
            expiration: field("Expiration")
        )
        // The response is not quoted: it may hold credentials in another form.
        guard let credentials else {
            throw failure("the response has no valid credentials; check the service's address")
        }
        return credentials
    }

    private func send(
        _ request: HTTPRequest,
        hiding secrets: [Secret],
        remedy: String
    ) async throws(CredentialError) -> ByteSlice {
        let response: HTTPResponse
        do {
            response = try await http.send(request)
        } catch {
            throw failure(error.detail, isTransient: error.isTransient)
        }
        guard response.isSuccess else {
            let document = response.body.flatMap(XMLElement.parse)?["Error"]
            let error = ServiceError(status: response.status, document, hiding: secrets)
            throw error.isTransient
                ? failure("\(error)", isTransient: true) : failure("\(error); \(remedy)")
        }
        return response.body ?? ByteSlice()
    }

    private func token(in path: String) async throws(CredentialError) -> Secret {
        let result = await worker.run { Result { () throws(FileError) in try read(path) } }
        switch result {
        case .failure(let error): throw failure("\(error)")
        case .success(let text):
            guard let token = Secret(text) else {
                throw failure("\(path) holds no token; expected one line of printable ASCII")
            }
            return token
        }
    }

    private func read(_ path: String) throws(FileError) -> String {
        Self.text(try files.readAll(path, limit: Self.maxFileBytes))
    }

    private static func text(_ bytes: ByteSlice) -> String {
        String(decoding: bytes.array, as: UTF8.self).trimmed
    }

    private func failure(_ detail: String, isTransient: Bool = false) -> CredentialError {
        CredentialError(
            isTransient: isTransient,
            detail: "no credentials from \(source): \(detail)"
        )
    }
}
