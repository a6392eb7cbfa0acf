import HTTP
import Platform

/// The `object.store.*` settings that concern S3, as they were given.
package struct S3Options: Sendable {
    package enum CredentialService: String, Sendable, CaseIterable {
        case none, container, instance
    }

    package static let encryptionAlgorithms = ["AES256", "aws:kms", "aws:kms:dsse"]

    package var endpoint: HTTPURL?
    package var region: String?
    package var usesPathStyle: Bool?
    package var authorityFile: String?
    package var sendsChecksum = true
    /// One of ``encryptionAlgorithms``.
    package var encryption: String?
    package var kmsKeyID: String?
    package var accessKeyID: Secret?
    package var secretAccessKey: Secret?
    package var sessionToken: Secret?
    package var profile: String?
    package var roleARN: String?
    package var webIdentityTokenFile: String?
    package var stsEndpoint: HTTPURL?
    package var credentialService = CredentialService.none
    package var credentialEndpoint: HTTPURL?

    package init() {}

    package static func isRegion(_ text: String) -> Bool {
        text.isAlphanumeric(or: "-_") && text.utf8.count <= 63
    }
}

/// Why an S3 store cannot be used as configured; it never contains a secret.
package struct S3SetupError: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}

/// An S3 store's address and credentials, completed from the environment and AWS's files.
package struct S3Settings: Sendable, CustomStringConvertible {
    /// Whose store it is, as far as requests differ.
    enum Vendor: Sendable {
        case google, other
    }

    let location: S3Location
    /// The setting that names the location, for remedies.
    package var urlSetting = "object.store.url"
    let vendor: Vendor
    let region: String
    /// With the bucket in its host or in its path.
    let bucketURL: HTTPURL
    let authorityFile: String?
    let timeoutMilliseconds: Milliseconds
    let sendsChecksum: Bool
    let encryption: String?
    let kmsKeyID: String?
    let credentials: CredentialSource

    /// Contacts nothing; `readFile` returns `nil` for a file that cannot be read.
    package init(
        _ location: S3Location,
        _ options: S3Options,
        timeoutMilliseconds: Milliseconds,
        environment: [String: String],
        readFile: (String) -> String?
    ) throws(S3SetupError) {
        // They need a zonal endpoint and sessions of their own.
        guard !location.bucket.hasSuffix("--x-s3"), !location.bucket.hasSuffix("--xa-s3") else {
            throw S3SetupError(
                "\(location) is a directory bucket of S3 Express, which is not supported; use a "
                    + "general purpose bucket"
            )
        }
        let aws = try AWSEnvironment(environment, options, readFile: readFile)
        self.location = location
        self.timeoutMilliseconds = timeoutMilliseconds
        region = aws.region
        authorityFile = options.authorityFile ?? aws["AWS_CA_BUNDLE"] ?? aws.profile?["ca_bundle"]
        let custom = if let given = options.endpoint { given } else { try aws.endpoint(of: "s3") }
        var url = custom ?? aws.defaultEndpoint(of: "s3")
        guard !url.host.hasSuffix(".core.windows.net") else {
            throw S3SetupError(
                "Azure Blob Storage does not speak S3; set object.store.endpoint to an S3 server, "
                    + "or object.store.url to a directory that all nodes share"
            )
        }
        vendor = url.host.hasSuffix(".googleapis.com") ? .google : .other
        credentials = try CredentialChoice(options, aws).source()
        // Google's store has refused uploads with AWS's checksum headers.
        sendsChecksum = options.sendsChecksum && vendor != .google
        kmsKeyID = options.kmsKeyID
        encryption = options.encryption ?? (options.kmsKeyID == nil ? nil : "aws:kms")
        guard options.kmsKeyID == nil || options.encryption != "AES256" else {
            throw S3SetupError(
                "object.store.sse.kms.key.id has no effect with AES256; set "
                    + "object.store.sse.algorithm to aws:kms"
            )
        }

        if options.usesPathStyle ?? (custom != nil || !location.fitsHostName) {
            url = url.appending(location.bucket)
        } else if url.hasAddress {
            throw S3SetupError(
                "object.store.path.style is false, which needs a host name in the endpoint \(url)"
            )
        } else {
            url.host = location.bucket.lowercased() + "." + url.host
        }
        bucketURL = url
    }

    package var description: String {
        "\(location) at \(bucketURL) in \(region), with credentials from \(credentials)"
    }

    /// The files that requests will read.
    package var files: [String] { [authorityFile, credentials.tokenFile].compactMap { $0 } }
}
