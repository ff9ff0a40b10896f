// A token in the form that S3 clients take. The key id is the token's claims, and the secret is its signature, which only a holder of
// the signing key can compute from them. So the server stores no secret, and a request that proves the secret has presented the token.

export interface S3Keys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

/** The server accepts any region. With one that Amazon does not have, boto3 signs its URLs with version 4. */
export const s3Region = 'auto';

export function s3KeysOf(token: string): S3Keys {
  const [, accessKeyId = '', secretAccessKey = ''] = token.split('.');
  return { accessKeyId, secretAccessKey };
}
